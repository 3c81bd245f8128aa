breaks: a patch becomes true only at the start of an iteration
standsFor: a step that has moved, and runs twice or not at all in the month of the deploy
killedBy:
  simulation: functions
  seed: 70
edits:
  - file: src/app/runtime/worker/functions/patches.ts
    text: |-
      return isComplete && !this.#deps.hasOpenStepAt(place)
    replacement: |-
      return !this.#deps.hasOpenStepAt(place)
