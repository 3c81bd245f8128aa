breaks: the time by which a timer is late does not count toward cleanupTimeout
standsFor: a lock that is never released, because the app was paused during the cleanup
killedBy:
  simulation: delays
  seed: 1
edits:
  - file: src/app/model/workflow/reducers/reducers.ts
    text: |-
      stopCleanupClock(run, dueAt)
    replacement: |-
      stopCleanupClock(run, at)
