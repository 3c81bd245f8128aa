breaks: transactions stay out of the meta range
standsFor: a lock that is never resolved
simulation: transactions
edits:
  - file: src/common/protocol/transactions.ts
    text: |-
      if (key < DATA_SPAN.start) invalid('a transaction includes an internal keyspace, expected only keys of user data')
    replacement: |-
      if (key === '') invalid('a transaction includes an internal keyspace, expected only keys of user data')
