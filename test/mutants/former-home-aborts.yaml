breaks: only the range that holds the anchor aborts a transaction
standsFor: a committed part that a delayed request rolls back after a split
simulation: transactions
edits:
  - file: src/store/replicas/requests/transactions/requests.ts
    text: |-
      return replica !== undefined && contains(replica.descriptor.span, anchorOf(commit))
    replacement: |-
      return replica !== undefined && contains({ ...replica.descriptor.span, end: null }, anchorOf(commit))
