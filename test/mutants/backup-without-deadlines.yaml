breaks: backups keep deadlines
standsFor: logins that never expire after a restore
edits:
  - file: src/server/backup/chunks.ts
    text: |-
      expiresAt,
    replacement: |-
      expiresAt: expiresAt && undefined,
