breaks: a transaction reserves its keys after repeated conflicts
standsFor: a transaction that a stream of puts starves
killedBy:
  test: test/sim/client/long-transactions
  title: commits with a scan and a callback of 2000 ms, and so do the writers
edits:
  - file: src/client/transactions/priority.ts
    text: |-
      const FIRST_RESERVING_ATTEMPT = 3
    replacement: |-
      const FIRST_RESERVING_ATTEMPT = Number.POSITIVE_INFINITY
