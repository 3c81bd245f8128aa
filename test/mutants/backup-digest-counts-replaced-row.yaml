breaks: an incremental backup's digest describes exactly the rows at its version
standsFor: incremental backups that succeed but cannot be restored
killedBy:
  test: test/sim/recovery/backup
  title: is either complete or absent, wherever writing or pruning it is interrupted
edits:
  - file: src/server/backup/range-delta.ts
    text: |-
      if (replaced !== undefined) subtractFromSummary(summary, summarizeRecord(replaced))
    replacement: |-
      if (replaced !== undefined && record.value === null) subtractFromSummary(summary, summarizeRecord(replaced))
