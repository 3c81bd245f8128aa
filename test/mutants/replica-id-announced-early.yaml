breaks: a replica id belongs to only one node
standsFor: an id that the next leader assigns again after truncating the entry that assigned it
killedBy:
  test: test/sim/replication/replacement
  title: a node learns the id of its new replica only after the range has committed it
edits:
  - file: src/store/replicas/background/membership/membership-changer.ts
    text: |-
      this.#deps.logger.log('info', 'membership change proposed', {
    replacement: |-
      if (added !== undefined) {
            const nonce = vacancies.nonceFor(added.replica)
            this.#deps.send(added.node, { type: 'place', replica: added.replica, descriptor: replica.descriptor, nonce })
          }
          this.#deps.logger.log('info', 'membership change proposed', {
