breaks: a step that an earlier owner may have dispatched has an unknown outcome
standsFor: a charge that is never refunded
killedBy:
  test: test/app/runtime/load/task-backlog
  title: a forgotten step has an unknown outcome only if it may have started
edits:
  - file: src/app/runtime/drivers/runs/dispatched-tasks.ts
    text: |-
      handover?.upToMs ?? lastCommitAt
    replacement: |-
      handover?.upToMs ?? 0
