breaks: the initial ranges of a cluster never divide a key group
standsFor: a rule that splits obey but bootstrap does not
edits:
  - file: src/server/membership/bootstrap-config.ts
    text: |-
      const sorted = [...new Set(keys.map((key) => splitPoint(key, DATA_SPAN) ?? key))].sort()
    replacement: |-
      const sorted = [...new Set(keys)].sort()
