breaks: an index is read at a fixed version, behind which no prepare queues
standsFor: one dead host and one reader that stall all writers of a prefix
killedBy:
  test: test/app/runtime/indexes/costs
  title: a reader that waits for a host that died between the two phases delays no writer
edits:
  - file: src/client/scans/at-version.ts
    text: |-
      keysOnly: false, at }, FOLLOWER
    replacement: |-
      keysOnly: false }, {}
