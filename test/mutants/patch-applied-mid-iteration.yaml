breaks: a patch has one answer for each subject
standsFor: a step that has moved, and runs twice or not at all in the month of the deploy
killedBy:
  test: test/app/runtime/workflows/changes/patches
  title: runs once for each item of a loop, whenever it is deployed
edits:
  - file: src/app/runtime/worker/functions/patches.ts
    text: |-
      answers.get(subject) ??
    replacement: |-
      answers.get(subject) ||
