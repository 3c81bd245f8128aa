breaks: a resolve writes at the version of the commit
standsFor: a snapshot with half of a transaction
killedBy:
  test: test/store/replicas/transactions
  title: apply rejects a write to a locked key, and accepts its retry after the resolve
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      for (const record of lock.records) batch.records.push({ ...record, version: commit })
    replacement: |-
      for (const record of lock.records) batch.records.push({ ...record, version })
