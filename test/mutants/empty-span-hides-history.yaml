breaks: a scan skips only spans that were already empty at its version
standsFor: a snapshot that lacks the rows that were deleted after it
edits:
  - file: src/store/storage/state/empty-spans.ts
    text: |-
      empty.since > at)
    replacement: |-
      empty.since < 0 * at)
