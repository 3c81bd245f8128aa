breaks: a child uses the version of its workflow that its parent started with
standsFor: an open loop that is stuck although its old code is hosted
edits:
  - file: src/app/model/workflow/definition.ts
    text: |-
      pins.workflow === undefined ? newest : codeOf(pins.workflow)
    replacement: |-
      codeOf(newest.workflowVersion)
