breaks: a follower does not campaign during a lease that it has confirmed
standsFor: stale lease reads after a leader's connections broke briefly
edits:
  - file: src/store/raft/core.ts
    text: |2
            if (this.#electionTimeout < this.config.electionTicksMin) this.resetElectionTimer()
    replacement: ''
