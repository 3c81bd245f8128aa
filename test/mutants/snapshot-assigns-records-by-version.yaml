breaks: the change log tells which entry wrote a record
standsFor: a resumed snapshot with a wrong digest
killedBy:
  test: test/store/replicas/transactions
  title: a snapshot that is interrupted within a resolve does not count its records, and needs the history since the lock
edits:
  - file: src/store/replicas/background/snapshots/partial-snapshots.ts
    text: |-
      const before = records.filter(({ key, version }) => logged.has(`${version} ${key}`))
    replacement: |-
      const before = records.filter(({ key, version }) => version <= progress.upTo)
