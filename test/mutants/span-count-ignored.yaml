breaks: a span condition counts its rows
standsFor: a delete that a scan does not conflict with
killedBy:
  test: test/sim/transactions/protocol
  title: fail validation after a delete in a scanned span
edits:
  - file: src/store/replicas/replica/span-checks.ts
    text: |-
      if (next === null) return done(rows.length === count ? 'unchanged' : 'changed')
    replacement: |-
      if (next === null) return done(rows.length <= count ? 'unchanged' : 'changed')
