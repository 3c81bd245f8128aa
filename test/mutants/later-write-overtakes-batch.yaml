breaks: later writes wait for a batch across ranges
standsFor: a retried batch that overwrites a later put
killedBy:
  test: test/client/two-phase-commit
  title: is not repeated after an unknown outcome, and cannot overwrite a later write
edits:
  - file: src/client/calls/call-order.ts
    text: |-
      if (body.kind === 'write' && body.transaction === undefined) {
    replacement: |-
      if (body.kind === 'write' && body.transaction === undefined && body.writes.length === 1) {
