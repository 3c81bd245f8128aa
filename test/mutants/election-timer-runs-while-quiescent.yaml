breaks: the election timeout starts when a follower unquiesces
standsFor: an election whenever a range unquiesces
killedBy:
  test: test/store/raft/quiescence/quiescence
  title: quiescence keeps a leader, safe leases and stable terms with 2 replicas, 3 steps and 1 faults
edits:
  - file: src/store/raft/raft.ts
    text: |-
      core.clock += ticks
          if (core.isQuiescent) return
    replacement: |-
      core.clock += ticks
          if (core.isQuiescent) return void (core.electionElapsed += ticks)
