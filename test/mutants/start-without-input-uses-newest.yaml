breaks: a start by definition runs that version, also without an input
standsFor: a caller who gets a result of another shape
killedBy:
  test: test/app/runtime/workflows/changes/result-versions
  title: the definition's version runs for the SDK
edits:
  - file: src/app/model/workflow/definitions/definition.ts
    text: |-
      if (fromWorker !== undefined) return pinned(builtFrom(fromWorker))
    replacement: |-
      if (fromWorker !== undefined) return pinned(builtFrom(fromWorker)); if (input === undefined) version = undefined
