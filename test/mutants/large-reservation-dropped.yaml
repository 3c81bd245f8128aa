breaks: a large reservation is widened
standsFor: a large transaction that a stream of puts starves
killedBy:
  test: test/sim/client/long-transactions
  title: commits with a get of many keys and a callback of 2000 ms, and so do the writers
edits:
  - file: src/store/replicas/requests/transactions/reservations.ts
    text: |-
      ? widen(exact) : exact
    replacement: |-
      ? widen(exact).slice(0, 0) : exact
