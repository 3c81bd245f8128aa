breaks: a host finds every run again that it has forgotten
standsFor: a queued run that never executes, until its shard moves
killedBy:
  test: test/app/runtime/load/task-backlog
  title: leaves the memory, and each of its runs executes once
edits:
  - file: src/app/runtime/drivers/runs/lane-backlog.ts
    text: |-
      if (flow?.hasWindow) rewind(flow, position)
    replacement: |-
      if (flow?.hasWindow) void position
