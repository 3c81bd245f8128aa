breaks: a replayed turn must ask for the recorded steps
standsFor: a renamed charge that happens twice
killedBy:
  test: test/app/runtime/workflows/changed-code
  title: removes a step
edits:
  - file: src/app/runtime/worker/functions/divergence.ts
    text: |-
      missing.length + added.length === 0 && recorded
    replacement: |-
      recorded
