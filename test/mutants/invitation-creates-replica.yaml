breaks: an invitation alone does not create a replica
standsFor: two nodes that vote under one replica id after a skipped split
killedBy:
  test: test/sim/replication/placement
  title: does not create a replica of the child in response to a mere invitation
edits:
  - file: src/store/replicas/background/membership/replica-creator.ts
    text: |-
      send(from, { type: 'inviteAccepted', range, nonce: this.#nonceOf(descriptor) })
    replacement: |-
      if (this.#deps.skippedSplits.mayHaveCreated(range)) this.#deps.createSplitVoter(descriptor, nextReplica)
          send(from, { type: 'inviteAccepted', range, nonce: this.#nonceOf(descriptor) })
