breaks: a frame never ends inside a surrogate pair
standsFor: an emoji that is corrupted in a large value
simulation: realtime
edits:
  - file: src/browser/protocol.ts
    text: |-
      > 0xffff) end--
    replacement: |-
      > 0x10ffff) end--
