breaks: a question takes one answer, and only while it is open
standsFor: a double click that is acknowledged twice
killedBy:
  test: test/app/runtime/workflows/inbox
  title: that answer a question cannot answer the next one
edits:
  - file: src/app/model/workflow/commands/function-signals.ts
    text: |-
      wait !== undefined && run.function.signals.every
    replacement: |-
      run.function.signals.every
