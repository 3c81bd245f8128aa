breaks: a sleeping app wakes for busy entries that are still in the shard record
standsFor: a run that was started just before its host crashed, and never executes
killedBy:
  test: test/platform/runner/runner
  title: reports the backlog that does not fit its memory, deploys all the same, and shares it with a new runner
edits:
  - file: src/platform/runner/next-due.ts
    text: |-
      if (bufferedEntries.some(([index]) => index === 'busy')) return true
    replacement: |-
      if (bufferedEntries.some(([index]) => index === 'busy')) return false
