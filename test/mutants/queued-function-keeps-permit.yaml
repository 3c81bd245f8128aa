breaks: a queued function without a worker releases the permits of its inline steps
standsFor: a healthy job that hangs behind a dead function
killedBy:
  test: test/app/runtime/load/no-worker
  title: releases the permits of inline steps, if their function has no worker
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      attempt.hasLimits ||= inlineSteps
    replacement: |-
      attempt.hasLimits &&= inlineSteps
