breaks: a leader quiesces only after its followers have
standsFor: elections in an idle range
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      if (liveIncarnation !== null && (liveIncarnation !== incarnation || quiesceRound < quiesceOffer!.round))
    replacement: |-
      if (liveIncarnation !== null && (liveIncarnation !== incarnation || quiesceRound < -quiesceOffer!.round))
