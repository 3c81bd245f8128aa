breaks: less urgent tasks wait while a more urgent backlog is being read
standsFor: tasks of priority 5 that go ahead of priority 1 after a takeover
killedBy:
  test: test/app/runtime/load/backlog-priorities
  title: the urgent tasks that a new owner finds
edits:
  - file: src/app/runtime/drivers/runs/task-queue.ts
    text: |-
      if (this.#lagging.isEmpty) return false
    replacement: |-
      if (this.#lagging.isEmpty || this.size > 0) return false
