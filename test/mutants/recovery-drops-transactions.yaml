breaks: a recovered range reopens its transactions
standsFor: a surviving commit that is only half applied
killedBy:
  test: test/sim/transactions/protocol
  title: is completed after a recovery from a lost majority
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |-
      const reopens = reopenCommands(inherited, initial)
    replacement: |-
      const reopens = reopenCommands([], initial)
