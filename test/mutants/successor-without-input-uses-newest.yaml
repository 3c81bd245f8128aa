breaks: a start that is carried out once the open run has ended keeps its version, also without an input
standsFor: signals that reach the code of another version
killedBy:
  test: test/app/runtime/workflows/changes/result-versions
  title: the definition's version runs for a start that is carried out once the open run has ended
edits:
  - file: src/app/model/workflow/commands/successor.ts
    text: |-
      ...(version !== undefined && { version }),
    replacement: |-
      ...(input !== undefined && version !== undefined && { version }),
