breaks: a start with an invalid option fails in its sender
standsFor: a start with a mistyped priority that becomes a dead letter
killedBy:
  test: test/app/runtime/workflows/undeliverable
  title: a priority of 6
edits:
  - file: src/app/model/workflow/definitions/message-checks.ts
    text: |-
      expectPriority(priority)
    replacement: |-
      if (priority === undefined) expectPriority(priority)
