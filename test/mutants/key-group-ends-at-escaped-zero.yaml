breaks: a key's group is its entire first element
standsFor: a parser that mistakes an escaped terminator for the end
killedBy:
  test: test/common/base/key-group
  title: tuple keys with the same nested tuple in front are a group, other keys have none
edits:
  - file: src/common/base/key-group.ts
    text: |-
      return end === null ? null : (key.slice(0, end) as Key)
    replacement: |-
      const escaped = key.indexOf('\0\xff', TUPLES.length)
        return end === null ? null : (key.slice(0, escaped < 0 ? end : Math.min(end, escaped + 1)) as Key)
