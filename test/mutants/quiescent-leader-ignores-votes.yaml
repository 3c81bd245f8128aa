breaks: a quiescent leader responds to a follower that campaigns
standsFor: a follower that unquiesces alone and campaigns forever
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      if (progress !== undefined) progress.quiesceRound = 0
    replacement: |-
      if (progress?.hasLostEntries) progress.quiesceRound = 0
