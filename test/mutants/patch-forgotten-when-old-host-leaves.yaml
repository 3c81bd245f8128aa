breaks: the patches that a pass has found hold until the next deploy
standsFor: a patch that is never reported as ready to delete
killedBy:
  test: test/platform/deploy/patch-counts
  title: lists a deprecated patch whose last run ends 0 ms after the deploy
edits:
  - file: src/app/runtime/storage/inspect/run-code.ts
    text: |-
      return generation > 0 && pass?.generation === generation
    replacement: |-
      return generation < 0 && pass?.generation === generation
