breaks: a leaderless replica that may not campaign unquiesces the voters
standsFor: followers that stay quiescent under a leader that has lost its state
killedBy:
  test: test/sim/disk-faults/corrupt-or-full
  title: invalidates the state of the affected replicas, which keep their ids and are restored by a snapshot
edits:
  - file: src/store/raft/election.ts
    text: |-
      for (const voter of allVoters(core.configuration)) if (voter !== core.self) core.sendUnquiesce(voter)
    replacement: |-
      for (const voter of allVoters(core.configuration)) if (voter === core.self) core.sendUnquiesce(voter)
