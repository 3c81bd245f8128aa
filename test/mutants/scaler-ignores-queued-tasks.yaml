breaks: a sleeping app wakes for the queued tasks that its shard records count
standsFor: a run that was started just before its host crashed, and never executes
killedBy:
  test: test/platform/runner/runner
  title: reports the backlog that does not fit its memory, deploys all the same, and shares it with a new runner
edits:
  - file: src/app/runtime/diagnostics/next-due.ts
    text: |-
      if (lanesIn(record).length > 0) return true
    replacement: |-
      if (lanesIn(record).length > 0) return false
