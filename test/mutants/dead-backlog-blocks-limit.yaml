breaks: all tasks without a worker release their permits, and not only the front of their queue
standsFor: a healthy job that hangs behind a dead backlog
killedBy:
  simulation: delays
  seed: 11
edits:
  - file: src/app/runtime/drivers/runs/dispatcher.ts
    text: |-
      source.markPermitHolders(task)
    replacement: |-
      void source
