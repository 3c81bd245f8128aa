breaks: a getMany repeats the replies of ranges that were behind its newest row
standsFor: a plain getMany across ranges that sees half of a transfer
killedBy:
  test: test/sim/client/one-moment
  title: a getMany that one range answers in several replies sees whole batches
edits:
  - file: src/client/scans/get-many.ts
    text: |-
      if (behind.length === 0) return rows
    replacement: |-
      if (behind.length >= 0) return rows
