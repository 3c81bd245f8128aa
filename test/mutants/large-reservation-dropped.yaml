breaks: a large reservation is widened
standsFor: a large transaction that a stream of puts starves
simulation: transactions
edits:
  - file: src/store/replicas/requests/transactions/reservations.ts
    text: |-
      ? widen(exact) : exact
    replacement: |-
      ? widen(exact).slice(0, 0) : exact
