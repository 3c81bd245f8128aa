breaks: a user can push only their own transactions
standsFor: a client that aborts the transactions of others
killedBy:
  test: test/server/transactions-guard
  title: a user's prepare, commit and push name the same transaction, and another user's push does not
edits:
  - file: src/server/api/stream-guard.ts
    text: |-
      if (request.kind === 'push') return { ...request, transactionId: this.#scopeToUser(request.transactionId) }
    replacement: |-
      if (request.kind === 'push') return { ...request, transactionId: request.transactionId }
