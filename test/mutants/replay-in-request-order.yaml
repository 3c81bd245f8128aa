breaks: a replay delivers outcomes in the order of the journal
standsFor: a Promise.race that has another winner after a crash
killedBy:
  test: test/app/runtime/workflows/lost-outcomes
  title: is no warning if the wait wins another race
edits:
  - file: src/app/runtime/worker/functions/journaled-execution.ts
    text: |-
      const turns = validTurns(missed).map(([, turn]) => turn)
    replacement: |-
      const turns = validTurns(missed).map(([, turn]) => turn)
      turns.sort((a, b) => (a.outcome?.node ?? 0) - (b.outcome?.node ?? 0))
