breaks: a resolve advances the clock even if it writes nothing
standsFor: a snapshot that has a write, but not the transaction that must precede it
killedBy:
  test: test/sim/transactions/protocol
  title: orders later writes to a key that was only read after the commit, although its range is behind
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      seen: commit ?? NO_VERSION,
    replacement: |-
      seen: lock?.records.length === 0 ? NO_VERSION : (commit ?? NO_VERSION),
  - file: src/store/kv/transactions/two-phase.ts
    text: |2
        if (commit !== null && commit >= version) return { kind: 'invalid', reason: 'a resolve must follow its commit' }
    replacement: ''
