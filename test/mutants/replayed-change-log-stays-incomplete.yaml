breaks: a change log that was rewritten after a repair counts as complete
standsFor: a leader that cannot send its state to any other replica
killedBy:
  test: test/store/replicas/lifecycle
  title: has no change log gap for entries applied while its snapshot becomes durable
edits:
  - file: src/store/replicas/node/state/lifecycle.ts
    text: |-
      state.gaps.markFilled([...slices, replayed], [...byOthers, ...slicesNeededBy([replica]), ...read])
    replacement: |-
      state.gaps.markFilled(slices, [...byOthers, ...slicesNeededBy([replica]), ...read])
