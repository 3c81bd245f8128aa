breaks: a key's group is its entire first element
standsFor: a parser that mistakes an escaped terminator for the end
edits:
  - file: src/common/base/key-group.ts
    text: |-
      return end === null ? null : (key.slice(0, end) as Key)
    replacement: |-
      const escaped = key.indexOf('\0\xff', TUPLES.length)
        return end === null ? null : (key.slice(0, escaped < 0 ? end : Math.min(end, escaped + 1)) as Key)
