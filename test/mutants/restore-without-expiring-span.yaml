breaks: a restored range knows where its expiring keys are
standsFor: logins that never expire after a restore
killedBy:
  test: test/sim/client/ttl
  title: keeps its deadline in full and incremental backups, and expires in the restored cluster
edits:
  - file: src/server/backup/restore.ts
    text: |-
      range.expiring = extendExpiring(range.expiring, [record])
    replacement: |-
      range.expiring = extendExpiring(range.expiring, [])
