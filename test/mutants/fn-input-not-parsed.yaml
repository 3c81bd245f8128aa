breaks: ctx.run parses the input of an fn
standsFor: a refund above the maximum of its schema
killedBy:
  simulation: releases
  seed: 2
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      parseValue('the input', schema, input)
    replacement: |-
      input
