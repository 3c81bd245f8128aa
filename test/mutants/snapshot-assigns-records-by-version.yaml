breaks: the change log tells which entry wrote a record
standsFor: a resumed snapshot with a wrong digest
simulation: transactions
edits:
  - file: src/store/replicas/background/snapshots/partial-snapshots.ts
    text: |-
      const before = records.filter(({ key, version }) => logged.has(`${version} ${key}`))
    replacement: |-
      const before = records.filter(({ key, version }) => version <= progress.upTo)
