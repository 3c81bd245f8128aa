breaks: an entity learns how old a call with a step's key is
standsFor: a command that a late retry applies again
killedBy:
  test: test/app/runtime/workflows/restored-keys/entity-calls
  title: an entity applies a call with a step's key once, even if the step is retried days later
edits:
  - file: src/app/runtime/caller/handle.ts
    text: |-
      text.includes(own) || text.includes(compensates)
    replacement: |-
      text.includes(own) && !text.includes(compensates)
