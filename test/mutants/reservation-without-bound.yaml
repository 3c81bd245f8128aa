breaks: renewals extend a reservation only up to a bound
standsFor: a hanging client that blocks a key for ever
killedBy:
  test: test/sim/client/long-transactions
  title: ends after 30 seconds even if a faulty client keeps renewing it
edits:
  - file: src/store/replicas/requests/transactions/reservations.ts
    text: |-
      each.sinceMs + RESERVATION_MS_MAX)
    replacement: |-
      nowMs + RESERVATION_MS_MAX)
