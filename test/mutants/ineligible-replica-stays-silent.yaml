breaks: a leaderless replica that may not campaign unquiesces the voters
standsFor: followers that stay quiescent under a leader that has lost its state
edits:
  - file: src/store/raft/election.ts
    text: |-
      for (const voter of allVoters(core.configuration)) if (voter !== core.self) core.sendUnquiesce(voter)
    replacement: |-
      for (const voter of allVoters(core.configuration)) if (voter === core.self) core.sendUnquiesce(voter)
