breaks: a snapshot is acknowledged only once the new state is durable
standsFor: a replica that loses a snapshot's data in a power cut (etcd 18055)
killedBy:
  test: test/store/raft/thesis/5-snapshots
  title: '5: a restored snapshot is acknowledged only when the switch is on disk'
edits:
  - file: src/store/raft/restore.ts
    text: |-
      if (core.leader !== null) core.outbox.acknowledge(core.leader, core.commit)
    replacement: |-
      if (core.leader !== null) {
          core.outbox.sendNow({ type: 'appendAccepted', ...core.envelope(core.leader), matchIndex: core.commit })
        }
