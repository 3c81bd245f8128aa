breaks: a child uses the version of its workflow that its parent started with
standsFor: an open loop that is stuck although its old code is hosted
killedBy:
  test: test/app/runtime/graphs/versions
  title: uses the old workflow and task if both versions are hosted
edits:
  - file: src/app/model/workflow/definitions/definition.ts
    text: |-
      pins.workflow === undefined ? newest : codeOf(pins.workflow)
    replacement: |-
      codeOf(newest.workflowVersion)
