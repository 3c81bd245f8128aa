breaks: continueAsNew keeps the unread signals
standsFor: a chat that loses a message at the end of each round
killedBy:
  test: test/app/runtime/workflows/journal
  title: passes on the input and the unread signals
edits:
  - file: src/app/model/workflow/reducers/function-reducers.ts
    text: |-
      state.entries = 0
    replacement: |-
      state.entries = 0
      state.signals.length = 0
