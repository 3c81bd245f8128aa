breaks: an incremental backup lists the deleted keys
standsFor: deleted rows that come back after a restore
killedBy:
  test: test/sim/recovery/incremental-backup
  title: a backup after the first contains only the keys written or deleted since, even if that history was garbage-collected
edits:
  - file: src/server/backup/snapshot.ts
    text: |-
      if (before.size === 0) return records
    replacement: |-
      if (before.size >= 0) return records
