breaks: a patch becomes true only at the start of an iteration
standsFor: a step that has moved, and runs twice or not at all in the month of the deploy
killedBy:
  test: test/app/runtime/workflows/changes/patches
  title: runs once for each item of a loop, whenever it is deployed
edits:
  - file: src/app/runtime/worker/functions/patches.ts
    text: |-
      visit === 'beginsPass' && !this.#deps.hasOpenStepAt(place)
    replacement: |-
      !this.#deps.hasOpenStepAt(place)
