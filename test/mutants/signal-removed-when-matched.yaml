breaks: a signal leaves the queue only in the turn that delivers it
standsFor: an acknowledged signal that is neither received nor listed as unread
killedBy:
  test: test/app/runtime/workflows/endings/successors
  title: does not keep a function from returning under a steady stream
edits:
  - file: src/app/model/workflow/reducers/advance-function.ts
    text: |-
      if (step.status === 'pending' || takesSignals(step))
    replacement: |-
      if (step.status === 'triggered' && takesSignals(step)) run.function.signals.shift()
      if (step.status === 'pending' || takesSignals(step))
