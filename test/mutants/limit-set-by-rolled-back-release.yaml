breaks: after a rollback, the runs of the active release outrank those of the later one
standsFor: a rollback that leaves a limit too high
killedBy:
  test: test/platform/deploy/limit-numbers
  title: does not raise a limit by a step of a graph
edits:
  - file: src/app/model/limit/settings.ts
    text: |-
      ? host?.generation : deploy?.generation
    replacement: |-
      ? deploy?.generation : deploy?.generation
