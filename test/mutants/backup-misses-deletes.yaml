breaks: an incremental backup lists the deleted keys
standsFor: deleted rows that come back after a restore
edits:
  - file: src/server/backup/snapshot.ts
    text: |-
      if (before.size === 0) return records
    replacement: |-
      if (before.size >= 0) return records
