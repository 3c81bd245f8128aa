breaks: a sleeping app wakes for busy entries that are still in the shard record
standsFor: a run that was started just before its host crashed, and never executes
edits:
  - file: src/platform/runner/next-due.ts
    text: |-
      if (bufferedEntries.some(([index]) => index === 'busy')) return true
    replacement: |-
      if (bufferedEntries.some(([index]) => index === 'busy')) return false
