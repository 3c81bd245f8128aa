breaks: the time in a queue does not count toward cleanupTimeout
standsFor: a lock that is never released, because its run was cancelled in a backlog
killedBy:
  simulation: delays
  seed: 1
edits:
  - file: src/app/model/workflow/reducers/cleanup-clock.ts
    text: |-
      if (mayBeQueued || awaitsRepairAfterReturn(run)) stopCleanupClock(run, at)
    replacement: |-
      if (awaitsRepairAfterReturn(run)) stopCleanupClock(run, at)
