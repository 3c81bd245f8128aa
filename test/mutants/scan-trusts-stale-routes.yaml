breaks: the first reply to a scan, and not the client's routes, says whether it stays in one range
standsFor: a scan that sees half of a transfer just after a split
killedBy:
  test: test/sim/client/one-moment
  title: a scan sees none of its own writes, even if its client has not seen the split
edits:
  - file: src/client/scans/one-moment.ts
    text: |-
      covers(held[0]!.range, scan)
    replacement: |-
      scan.limit === Number.POSITIVE_INFINITY
