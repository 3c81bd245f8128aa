breaks: a turn delivers exactly one outcome
standsFor: parallel branches that interleave differently in a replay
edits:
  - file: src/app/runtime/worker/functions/replay.ts
    text: |-
      await execution.replayTurn(loaded === undefined ? turn : { ...turn, outcome: loaded })
    replacement: |-
      const replayed = execution.replayTurn(loaded === undefined ? turn : { ...turn, outcome: loaded })
      if (turn.steps.length > 0 || index === turns.length - 1) await replayed
