breaks: a new owner gives the turns that the last one owed
standsFor: a queue that stands still for ever after a crash
killedBy:
  test: test/app/runtime/limits/queue
  title: before its host crashes, the app is due, and the next owner gives the turn
edits:
  - file: src/app/runtime/drivers/queues/shard-queues.ts
    text: |-
      if (summary.owesTurns) this
    replacement: |-
      if (summary.owesTurns && this.#runs < 0) this
