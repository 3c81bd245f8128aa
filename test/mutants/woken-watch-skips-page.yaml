breaks: a woken watch resumes before the change that has woken it
standsFor: an idle watch that loses its first change
killedBy:
  test: test/sim/client/idle-watches
  title: miss no change that is written while they park inside the span of the shared poll
edits:
  - file: src/client/changes/idle/members.ts
    text: |-
      after: (version - 1) as Version,
    replacement: |-
      after: page.version,
