breaks: a start waits until a host has its version
standsFor: an order that is dead-lettered during a rollback
killedBy:
  simulation: releases
  seed: 20
edits:
  - file: src/app/runtime/drivers/runs/remote-starts.ts
    text: |-
      if (!hasWorker && start.isFromRun) return null
    replacement: |-
      if (!hasWorker) return null
