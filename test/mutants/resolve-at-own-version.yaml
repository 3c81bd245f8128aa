breaks: a resolve writes at the version of the commit
standsFor: a snapshot with half of a transaction
quickSeed: 3
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      for (const record of lock.records) batch.records.push({ ...record, version: commit })
    replacement: |-
      for (const record of lock.records) batch.records.push({ ...record, version })
