breaks: a leader tells a watched follower of each commit at once
standsFor: a change that shows a heartbeat late
killedBy:
  test: test/sim/client/watch
  title: on a follower of a quiet range waits for no heartbeat
edits:
  - file: src/store/raft/replication.ts
    text: |-
      core.clock < progress.announceUntilTick
    replacement: |-
      false
