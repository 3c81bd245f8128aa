breaks: a start that cannot fit into its run fails in its sender
standsFor: a start of 600 KB that becomes a dead letter, while its ordered queue goes on
killedBy:
  test: test/app/runtime/workflows/undeliverable
  title: an ordered queue does not go on without a start that is too large, because its command fails
edits:
  - file: src/app/model/workflow/definitions/message-checks.ts
    text: |-
      if (bytes <= SENT_BYTES_MAX) return
    replacement: |-
      if (bytes > 0) return
