breaks: a push finds the commit record
standsFor: a committed part that is rolled back
killedBy:
  test: test/store/replicas/transactions
  title: a commit and an abort both outlive their session
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (record !== undefined) return { kind: 'pushed', version, commit: record.version }
    replacement: |-
      if (record !== undefined) return { kind: 'pushed', version, commit: null }
