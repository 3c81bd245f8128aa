breaks: a start by definition runs that version, also without an input
standsFor: a caller who gets a result of another shape
killedBy:
  simulation: releases
  seed: 2
edits:
  - file: src/app/model/workflow/definitions/definition.ts
    text: |-
      if (fromWorker !== undefined) return pinned(builtFrom(fromWorker))
    replacement: |-
      if (fromWorker !== undefined) return pinned(builtFrom(fromWorker)); if (input === undefined) version = undefined
