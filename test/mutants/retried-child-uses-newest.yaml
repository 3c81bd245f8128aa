breaks: an operator's retry of a refused child keeps the child's version, also without an input
standsFor: a parent that completes with NaN
killedBy:
  simulation: releases
  seed: 4
edits:
  - file: src/app/model/workflow/effects/outgoing.ts
    text: |-
      pins: pinsOf(run, step),
    replacement: |-
      pins: step.children.isUnpinned && input === undefined ? {} : pinsOf(run, step),
