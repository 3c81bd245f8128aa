breaks: a recovered range reopens its transactions
standsFor: a surviving commit that is only half applied
simulation: transactions
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |-
      const reopens = reopenCommands(inherited, initial)
    replacement: |-
      const reopens = reopenCommands([], initial)
