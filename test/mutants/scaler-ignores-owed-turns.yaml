breaks: a sleeping app wakes for a turn that a shard owes
standsFor: a queue that stands still until the next visitor comes
killedBy:
  test: test/app/runtime/limits/queue
  title: before its host crashes, the app is due, and the next owner gives the turn
edits:
  - file: src/app/runtime/diagnostics/next-due.ts
    text: |-
      || record.owesTurns)
    replacement: |-
      || record.owesTurns === false)
