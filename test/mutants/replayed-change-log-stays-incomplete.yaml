breaks: a change log that was rewritten after a repair counts as complete
standsFor: a leader that cannot send its state to any other replica
edits:
  - file: src/store/replicas/node/state/lifecycle.ts
    text: |-
      state.gaps.markFilled([...slices, replayed], [...byOthers, ...slicesNeededBy([replica]), ...read])
    replacement: |-
      state.gaps.markFilled(slices, [...byOthers, ...slicesNeededBy([replica]), ...read])
