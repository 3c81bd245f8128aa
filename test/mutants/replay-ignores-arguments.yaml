breaks: a replay compares the arguments of steps
standsFor: a step that gets the result of another call of its task
killedBy:
  test: test/app/runtime/workflows/faults
  title: passes a random argument
edits:
  - file: src/app/runtime/worker/functions/divergence.ts
    text: |-
      return `${describe(step)} ${step.hash}`
    replacement: |-
      return describe(step)
