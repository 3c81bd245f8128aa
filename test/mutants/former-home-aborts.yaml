breaks: only the range that holds the anchor aborts a transaction
standsFor: a committed part that a delayed request rolls back after a split
killedBy:
  test: test/sim/transactions/faults-and-limits
  title: is not aborted by a delayed copy of its commit in the range that was its home before a split
edits:
  - file: src/store/replicas/requests/transactions/requests.ts
    text: |-
      return replica !== undefined && contains(replica.descriptor.span, anchorOf(commit))
    replacement: |-
      return replica !== undefined && contains({ ...replica.descriptor.span, end: null }, anchorOf(commit))
