breaks: a leader serves no reads until an entry of its own term is committed (thesis 6.4)
standsFor: a new leader that serves stale reads (etcd 7331, redis-raft, TiKV 9240)
killedBy:
  test: test/store/raft/reads
  title: '6.4: a leader confirms no read before it has committed in its own term'
edits:
  - file: src/store/raft/leader.ts
    text: |-
      return core.state.role === 'leader' && core.commit >= core.state.noopIndex
    replacement: |-
      return core.state.role === 'leader'
