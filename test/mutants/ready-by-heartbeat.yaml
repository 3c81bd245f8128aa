breaks: a restarted replica must reach the commit index of an append, because that of a heartbeat is capped
standsFor: a node that is ready while it is far behind, so that stopping the next one stalls writes
killedBy:
  test: test/sim/replication/readiness
  title: log entries
edits:
  - file: src/store/raft/follower.ts
    text: |-
      const { lastIndex } = core.log
        if (message.commit > core.commit
    replacement: |-
      core.learnCatchUpTarget(message.commit)
        const { lastIndex } = core.log
        if (message.commit > core.commit
