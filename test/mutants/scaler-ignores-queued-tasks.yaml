breaks: a sleeping app wakes for the queued tasks that its shard records count
standsFor: a run that was started just before its host crashed, and never executes
killedBy:
  test: test/platform/runner/runner
  title: for the tasks of the workflow job, even if its host has crashed
edits:
  - file: src/app/runtime/diagnostics/next-due.ts
    text: |-
      if (lanesIn(record).length > 0 ||
    replacement: |-
      if (lanesIn(record).length < 0 ||
