breaks: a backup contains every write that was acknowledged before it began
standsFor: a snapshot whose timestamp comes from a single clock
killedBy:
  test: test/sim/recovery/backup
  title: includes the writes of a range whose clock is ahead, and all later writes get higher versions
edits:
  - file: src/server/backup/source.ts
    text: |-
      (highest, page) => maxVersion(highest, page.version),
    replacement: |-
      (highest) => highest,
