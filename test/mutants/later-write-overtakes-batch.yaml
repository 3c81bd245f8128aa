breaks: later writes wait for a batch across ranges
standsFor: a retried batch that overwrites a later put
simulation: transactions
edits:
  - file: src/client/calls/call-order.ts
    text: |-
      if (body.kind === 'write' && body.transaction === undefined) {
    replacement: |-
      if (body.kind === 'write' && body.transaction === undefined && body.writes.length === 1) {
