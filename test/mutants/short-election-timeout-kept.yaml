breaks: a follower does not campaign during a lease that it has confirmed
standsFor: stale lease reads after a leader's connections broke briefly
killedBy:
  test: test/store/raft/quiescence/failover-clock
  title: a successor that is about to campaign waits a full election timeout after a late message of the leader
edits:
  - file: src/store/raft/core.ts
    text: |2
            if (this.#electionTimeout < this.config.electionTicksMin) this.resetElectionTimer()
    replacement: ''
