breaks: recovery keeps every write that a survivor has in its Raft log
standsFor: acknowledged writes dropped because the survivor did not yet know that they were committed
killedBy:
  test: test/sim/transactions/protocol
  title: is completed after a recovery from a lost majority
edits:
  - file: src/store/replicas/background/recovery/inventory.ts
    text: |-
      const end = replica.hasState ? Math.min(firstCorrupt, raft.status().persisted + 1) : applied
    replacement: |-
      const end = replica.hasState ? Math.min(firstCorrupt, raft.commit + 1) : applied
