breaks: patched is false in a run that has passed it under older code
standsFor: a guarded change that makes all open runs diverge
killedBy:
  test: test/app/runtime/workflows/changed-code
  title: adds a step under patched
edits:
  - file: src/app/runtime/worker/functions/patches.ts
    text: |-
      recorded.includes(MARK_PREFIX + name)
    replacement: |-
      name !== ''
