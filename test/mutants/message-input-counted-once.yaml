breaks: a sender counts each copy that a run makes of its input
standsFor: a start of a fn with 300 KB that becomes a dead letter
killedBy:
  test: test/app/runtime/workflows/undeliverable
  title: an input of 300 kB for a fn
edits:
  - file: src/app/model/workflow/definitions/message-checks.ts
    text: |-
      inputBytes > INLINE_INPUT_BYTES_MAX ?
    replacement: |-
      inputBytes > 8 * INLINE_INPUT_BYTES_MAX ?
