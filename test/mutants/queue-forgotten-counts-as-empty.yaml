breaks: a queue that is not in memory is read before a run gets its turn
standsFor: two runs of one key at once
killedBy:
  test: test/app/runtime/limits/queue
  title: keeps many queues apart although the shard remembers few of them
edits:
  - file: src/app/runtime/drivers/queues/shard-queues.ts
    text: |-
      ?.isEmpty ?? this.#knowsAllRuns
    replacement: |-
      ?.isEmpty ?? true
