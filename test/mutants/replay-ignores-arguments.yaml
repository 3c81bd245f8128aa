breaks: a replay compares the arguments of steps
standsFor: a step that gets the result of another call of its task
quickSeed: 57
edits:
  - file: src/app/runtime/worker/functions/divergence.ts
    text: |-
      return `${describe(step)} ${step.hash}`
    replacement: |-
      return describe(step)
