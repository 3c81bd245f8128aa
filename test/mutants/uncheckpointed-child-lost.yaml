breaks: a snapshot replaces a Raft log only once all ranges split from it have a checkpoint
standsFor: a child range that is lost with its parent's log
killedBy:
  test: test/store/replicas/lifecycle
  title: is invalidated in the WAL only once its child ranges have checkpoints
edits:
  - file: src/store/replicas/node/state/lifecycle.ts
    text: |-
      stateSync.start(() =>
            restoreMachine(state, machine, (isIntact) => {
    replacement: |-
      state.sync(() =>
            restoreMachine(state, machine, (isIntact) => {
  - file: src/store/replicas/node/state/lifecycle.ts
    text: |-
      if (!replica.isCheckpointed && descendsFrom(replica.lineage, parent.range)) return true
    replacement: |-
      if (!replica.isCheckpointed && descendsFrom(replica.lineage, parent.range)) return false
