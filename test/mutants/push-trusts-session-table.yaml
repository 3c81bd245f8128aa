breaks: a push looks for the commit record, which outlives the session
standsFor: a committed part that is rolled back after a long outage
killedBy:
  test: test/store/replicas/transactions
  title: a commit and an abort both outlive their session
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (record !== undefined) return { kind: 'pushed', version, commit: record.version }
    replacement: |-
      if (record !== undefined && sessions.lookup({ ...id, lowestPending: 1 }) !== null) return { kind: 'pushed', version, commit: record.version }
