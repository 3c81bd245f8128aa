breaks: a replayed turn must ask for the recorded steps
standsFor: a renamed charge that happens twice
edits:
  - file: src/app/runtime/worker/functions/divergence.ts
    text: |-
      if (missing.length + added.length === 0 && recorded.ending === replayed.ending) return null
    replacement: |-
      if (recorded.ending === replayed.ending) return null
