breaks: a signal that cannot fit into an inbox fails in its sender
standsFor: a signal of 200 KB that becomes a dead letter
killedBy:
  test: test/app/runtime/workflows/undeliverable
  title: a signal of 200 kB
edits:
  - file: src/app/model/workflow/definitions/message-checks.ts
    text: |-
      workflow.isFunction ? UNREAD_MAX.bytes :
    replacement: |-
      workflow.isFunction ? 4 * UNREAD_MAX.bytes :
