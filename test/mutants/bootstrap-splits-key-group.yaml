breaks: the initial ranges of a cluster never divide a key group
standsFor: a rule that splits obey but bootstrap does not
killedBy:
  test: test/common/base/key-group
  title: the group of a key is its whole first element, and the first ranges of a cluster separate no group
edits:
  - file: src/server/membership/bootstrap-config.ts
    text: |-
      const sorted = [...new Set(keys.map((key) => splitPoint(key, DATA_SPAN) ?? key))].sort()
    replacement: |-
      const sorted = [...new Set(keys)].sort()
