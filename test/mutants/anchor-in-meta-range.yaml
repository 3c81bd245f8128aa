breaks: transactions stay out of the meta range
standsFor: a lock that is never resolved
killedBy:
  test: test/server/transactions-guard
  title: an anchor in the meta range is refused
edits:
  - file: src/common/protocol/transactions.ts
    text: |-
      if (key < DATA_SPAN.start) invalid('a transaction includes an internal keyspace, expected only keys of user data')
    replacement: |-
      if (key === '') invalid('a transaction includes an internal keyspace, expected only keys of user data')
