breaks: a callback is repeated only after a definite failure
standsFor: a transfer that is applied twice, or reported as failed
killedBy:
  test: test/sim/client/transactions
  title: has an unknown outcome if it is cancelled after its commit was sent
edits:
  - file: src/client/transactions/runner.ts
    text: |-
      if (cause instanceof HoldfastError && cause.code === 'CONFLICT') return { conflict: cause }
    replacement: |-
      if (cause instanceof HoldfastError && (cause.code === 'CONFLICT' || cause.mayHaveBeenApplied)) return { conflict: cause }
