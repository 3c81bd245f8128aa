breaks: a read joins only a heartbeat round that has not been sent yet (thesis 6.4)
standsFor: a retried ReadIndex that matches an old response (etcd 20418)
killedBy:
  test: test/store/raft/reads
  title: '6.4: a read does not join a round whose heartbeats were already sent'
edits:
  - file: src/store/raft/reads.ts
    text: |-
      this.#unconfirmed.push({ round: this.#lastRound, index, contexts: this.#waiting })
    replacement: |-
      this.#unconfirmed.push({ round: this.#lastRound - 1, index, contexts: this.#waiting })
