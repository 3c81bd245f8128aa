breaks: backups keep deadlines
standsFor: logins that never expire after a restore
killedBy:
  test: test/sim/client/ttl
  title: keeps its deadline in full and incremental backups, and expires in the restored cluster
edits:
  - file: src/server/backup/chunks.ts
    text: |-
      expiresAt,
    replacement: |-
      expiresAt: expiresAt && undefined,
