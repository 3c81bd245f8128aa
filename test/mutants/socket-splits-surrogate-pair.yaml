breaks: a frame never ends inside a surrogate pair
standsFor: an emoji that is corrupted in a large value
killedBy:
  test: test/app/http/socket/views
  title: keeps surrogate pairs whole at the ends of frames
edits:
  - file: src/browser/protocol.ts
    text: |-
      > 0xffff) end--
    replacement: |-
      > 0x10ffff) end--
