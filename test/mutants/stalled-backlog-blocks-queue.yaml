breaks: tasks wait only briefly for a more urgent backlog that cannot be read
standsFor: one unavailable range that stops the less urgent tasks of all shards
killedBy:
  test: test/app/runtime/load/backlog-priorities
  title: tasks wait only a second for an urgent backlog that cannot be read
edits:
  - file: src/app/runtime/drivers/runs/lagging-lanes.ts
    text: |-
      const PATIENCE_MS = 1_000
    replacement: |-
      const PATIENCE_MS = 1_000_000
