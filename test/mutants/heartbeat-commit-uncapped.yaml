breaks: a heartbeat's commit index does not exceed the follower's match index
standsFor: a follower that applies uncommitted entries of an earlier leader
killedBy:
  test: test/store/raft/replication
  title: the commit index in a heartbeat is at most what the follower has acknowledged
edits:
  - file: src/store/raft/leader.ts
    text: |-
      const known = Math.min(progress.match, commit) as LogIndex
    replacement: |-
      const known = commit
