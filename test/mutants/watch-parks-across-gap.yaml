breaks: a watch parks only at a version from which the shared poll covers its keys
standsFor: a change that is written while a watch parks, and never delivered
killedBy:
  test: test/sim/client/idle-watches
  title: miss no change that is written while they park inside the span of the shared poll
edits:
  - file: src/client/changes/idle/members.ts
    text: |-
      if (part.after < after) after = part.after
    replacement: |-
      if (part.after > after) after = part.after
