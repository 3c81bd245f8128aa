breaks: a commit below its prepare counts as an abort
standsFor: a client that rewrites history
killedBy:
  test: test/sim/transactions/protocol
  title: does not let a faulty client commit below its prepare
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (commit !== null && commit > lock.version)
    replacement: |-
      if (commit !== null && commit > 0)
