breaks: an old host stops only when its replacement is ready
standsFor: downtime at every deploy
edits:
  - file: src/platform/runner/plan.ts
    text: |-
      : serving).slice(0, count - ready)
    replacement: |-
      : serving).slice(0, count - current.length)
