breaks: a restored range knows where its expiring keys are
standsFor: logins that never expire after a restore
simulation: ttl
edits:
  - file: src/server/backup/restore.ts
    text: |-
      range.expiring = extendExpiring(range.expiring, [record])
    replacement: |-
      range.expiring = extendExpiring(range.expiring, [])
