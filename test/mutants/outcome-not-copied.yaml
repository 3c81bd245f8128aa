breaks: a function gets a copy of each result
standsFor: a change to a result that a later replay sees
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      open?.promise.settle('fulfilled', cloneRunValue(value))
    replacement: |-
      open?.promise.settle('fulfilled', value)
