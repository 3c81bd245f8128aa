breaks: each attempt of a step starts a new child run
standsFor: a retry that waits for the child that has already failed
killedBy:
  test: test/app/runtime/graphs/step-keys
  title: is the same when a retry repeats a child whose effect is unknown
edits:
  - file: src/app/model/workflow/steps/children.ts
    text: |-
      actionAt(run, stepNumber).cause, attempt)
    replacement: |-
      actionAt(run, stepNumber).cause, Math.sign(attempt))
