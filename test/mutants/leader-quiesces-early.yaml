breaks: a leader quiesces only after its followers have
standsFor: elections in an idle range
killedBy:
  test: test/store/raft/quiescence/quiescence
  title: quiescence keeps a leader, safe leases and stable terms with 2 replicas, 3 steps and 1 faults
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      if (liveIncarnation !== null && (liveIncarnation !== incarnation || quiesceRound < quiesceOffer!.round))
    replacement: |-
      if (liveIncarnation !== null && (liveIncarnation !== incarnation || quiesceRound < -quiesceOffer!.round))
