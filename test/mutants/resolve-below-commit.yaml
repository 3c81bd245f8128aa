breaks: a resolve advances its range's clock past the commit
standsFor: a record from the future of its range
killedBy:
  test: test/sim/transactions/faults-and-limits
  title: gets transactions that share a version in one batch, although they exceed a message
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      seen: commit ?? NO_VERSION,
    replacement: |-
      seen: NO_VERSION,
  - file: src/store/kv/transactions/two-phase.ts
    text: |2
        if (commit !== null && commit >= version) return { kind: 'invalid', reason: 'a resolve must follow its commit' }
    replacement: ''
