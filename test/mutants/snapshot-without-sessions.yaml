breaks: a snapshot restores the session table
standsFor: a retry that is executed again on a replica created from a snapshot
killedBy:
  test: test/sim/transactions/protocol
  title: reaches a lagging replica in a snapshot, together with a late commit
edits:
  - file: src/store/replicas/node/state/lifecycle.ts
    text: |-
      restoreMachine(state, machine, (isIntact) => {
    replacement: |-
      restoreMachine(state, new RangeStateMachine(replica.range, offer.bookkeeping, { ...codec, limits }), (isIntact) => {
