breaks: a sleeping app wakes for consumer lag
standsFor: events that are consumed only after the next call
edits:
  - file: src/platform/runner/next-due.ts
    text: |-
      return lag > missed ? { atMs: 0, reason: `the lag of the consumer ${consumer.type}` } : NOTHING_DUE
    replacement: |-
      return lag < missed ? { atMs: 0, reason: `the lag of the consumer ${consumer.type}` } : NOTHING_DUE
