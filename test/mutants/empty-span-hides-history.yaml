breaks: a scan skips only spans that were already empty at its version
standsFor: a snapshot that lacks the rows that were deleted after it
killedBy:
  test: test/sim/recovery/lost-history
  title: lost writes that snapshot has backed up are not restored after the next follow
edits:
  - file: src/store/storage/state/empty-spans.ts
    text: |-
      empty.since > at)
    replacement: |-
      empty.since < 0 * at)
