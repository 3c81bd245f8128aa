breaks: continueAsNew keeps the unread signals
standsFor: a chat that loses a message at the end of each round
quickSeed: 1
edits:
  - file: src/app/model/workflow/functions/reducers.ts
    text: |-
      state.entries = 0
    replacement: |-
      state.entries = 0
      state.signals.length = 0
