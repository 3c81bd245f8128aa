breaks: a message that starts a run under a taken id is rejected
standsFor: a start that is lost in silence
killedBy:
  test: test/app/runtime/workflows/scoped-ids
  title: is dead-lettered if a consumer sends an equal input
edits:
  - file: src/app/model/workflow/commands/start-commands.ts
    text: |-
      || caller === INTERNAL_CALLER) return
    replacement: |-
      || caller !== INTERNAL_CALLER) return
