breaks: a leader that unquiesces treats its reachable peers as recently active
standsFor: a leader that steps down when it unquiesces
killedBy:
  test: test/sim/client/weak-reads
  title: succeeds in a long-idle range, because the leader appends an empty entry
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      progress.lastActiveTick = core.clock - (isReachable ? 0 : core.liveness.silentTicks(progress.replica))
    replacement: |-
      if (!isReachable) progress.lastActiveTick = core.clock - (isReachable ? 0 : core.liveness.silentTicks(progress.replica))
