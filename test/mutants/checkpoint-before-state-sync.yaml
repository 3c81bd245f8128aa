breaks: a checkpoint is written, and the Raft log truncated, only after the state is synced
standsFor: a gap between the state and the first log entry (redis-raft 42, 43)
killedBy:
  test: test/store/replicas/state-sync
  title: skips the checkpoint of a replica that was replaced or removed during the sync
edits:
  - file: src/store/replicas/node/state/state-sync.ts
    text: |-
      this.#state.sync(() => {
    replacement: |-
      const sync = (synced: () => void): void => {
            this.#state.sync(() => {})
            synced()
          }
          sync(() => {
