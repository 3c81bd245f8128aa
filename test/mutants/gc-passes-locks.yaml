breaks: the GC threshold stays at the oldest open transaction
standsFor: locks that a restart cannot rebuild
killedBy:
  test: test/store/replicas/transactions
  title: apply keeps the GC threshold at the oldest lock
edits:
  - file: src/store/kv/transactions/table.ts
    text: |-
      return minVersion(version, oldest?.version ?? version)
    replacement: |-
      return minVersion(version, oldest?.version === version ? oldest.version : version)
