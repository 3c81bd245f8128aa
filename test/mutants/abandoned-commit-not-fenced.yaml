breaks: a commit of unknown outcome is fenced like any other write
standsFor: a delayed commit that overwrites a later put, or lands after a later read
killedBy:
  test: test/client/two-phase-commit
  title: is not repeated after an unknown outcome, and cannot overwrite a later write
edits:
  - file: src/client/calls/call-order.ts
    text: |-
      && !body.transaction?.prepare
    replacement: |-
      && body.transaction === undefined
