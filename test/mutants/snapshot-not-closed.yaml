breaks: opening a snapshot advances the clocks of its ranges
standsFor: reads of a version that a range has not reached
killedBy:
  test: test/sim/client/overdue-reads
  title: in scan
edits:
  - file: src/client/transactions/snapshot.ts
    text: |-
      const behind = ranges.filter((range) => range.version < version)
    replacement: |-
      const behind = ranges.filter((range) => range.version > version)
