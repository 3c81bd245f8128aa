breaks: the election timeout starts when a follower unquiesces
standsFor: an election whenever a range unquiesces
edits:
  - file: src/store/raft/raft.ts
    text: |-
      core.clock += ticks
          if (core.isQuiescent) return
    replacement: |-
      core.clock += ticks
          if (core.isQuiescent) return void (core.electionElapsed += ticks)
