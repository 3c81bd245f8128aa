breaks: a function gets a copy of each result
standsFor: a change to a result that a later replay sees
edits:
  - file: src/app/host/functions/execution.ts
    text: |-
      open?.resolve(cloneRunValue(value))
    replacement: |-
      open?.resolve(value)
