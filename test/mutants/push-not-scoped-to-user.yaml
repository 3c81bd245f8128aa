breaks: a user can push only their own transactions
standsFor: a client that aborts the transactions of others
simulation: transactions
edits:
  - file: src/server/api/stream-guard.ts
    text: |-
      if (request.kind === 'push') return { ...request, transactionId: this.#scopeToUser(request.transactionId) }
    replacement: |-
      if (request.kind === 'push') return { ...request, transactionId: request.transactionId }
