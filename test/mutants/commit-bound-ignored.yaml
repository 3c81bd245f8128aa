breaks: apply refuses a commit at or above its version bound
standsFor: a row that is missing from a new index
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |2
        if (before !== null && version >= before) return { kind: 'tooLate', version }
    replacement: ''
