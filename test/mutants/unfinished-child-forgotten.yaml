breaks: a parent undoes the work of a stopped child that has no compensations
standsFor: a cancelled order that keeps what a child has taken
killedBy:
  test: test/app/runtime/graphs/unknown-outcomes
  title: is not forgotten by the parent
edits:
  - file: src/app/model/workflow/effects/outgoing.ts
    text: |-
      const needsUndo = status !== 'terminated' && compensationsOf(run).length === 0
    replacement: |-
      const needsUndo = status !== 'terminated' && compensationsOf(run).length < 0
