breaks: a failed run starts over on the version of its definition, also without an input
standsFor: a caller who gets another version's result after a retry
killedBy:
  simulation: releases
  seed: 31
edits:
  - file: src/app/model/workflow/commands/start-commands.ts
    text: |-
      version: startVersionOf(earlier)
    replacement: |-
      version: earlier.input === undefined ? undefined : startVersionOf(earlier)
