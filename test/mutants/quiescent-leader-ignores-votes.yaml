breaks: a quiescent leader responds to a follower that campaigns
standsFor: a follower that unquiesces alone and campaigns forever
killedBy:
  test: test/store/raft/quiescence/quiescence
  title: quiescence keeps a leader, safe leases and stable terms with 2 replicas, 3 steps and 1 faults
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      if (progress !== undefined) progress.quiesceRound = 0
    replacement: |-
      if (progress?.hasLostEntries) progress.quiesceRound = 0
