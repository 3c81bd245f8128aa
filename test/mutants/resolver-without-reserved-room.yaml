breaks: pushes and resolves pass a full proposal queue
standsFor: an overload that never ends
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      if (replica.proposals.offerUrgent({ ...INTERNAL_PROPOSAL, ...proposal })) this.#deps.markActive(replica)
    replacement: |-
      if (replica.proposals.offer({ ...INTERNAL_PROPOSAL, ...proposal })) this.#deps.markActive(replica)
