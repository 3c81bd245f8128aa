breaks: a span condition checks the versions of its rows
standsFor: an update that a scan does not conflict with
killedBy:
  test: test/sim/transactions/protocol
  title: fail validation after an insert and a delete in a scanned span
edits:
  - file: src/store/replicas/replica/span-checks.ts
    text: |-
      if (rows.length > count || rows.some(({ version }) => version > since)) return done('changed')
    replacement: |-
      if (rows.length > count) return done('changed')
