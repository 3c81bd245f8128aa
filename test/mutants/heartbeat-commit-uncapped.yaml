breaks: a heartbeat's commit index does not exceed the follower's match index
standsFor: a follower that applies uncommitted entries of an earlier leader
edits:
  - file: src/store/raft/leader.ts
    text: |-
      const known = Math.min(progress.match, commit) as LogIndex
    replacement: |-
      const known = commit
