breaks: pushes and resolves pass a full proposal queue
standsFor: an overload that never ends
killedBy:
  test: test/sim/transactions/protocol
  title: accepts a push while the proposal queue is full
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      if (replica.proposals.offerUrgent({ ...INTERNAL_PROPOSAL, ...proposal })) this.#deps.markActive(replica)
    replacement: |-
      if (replica.proposals.offer({ ...INTERNAL_PROPOSAL, ...proposal })) this.#deps.markActive(replica)
