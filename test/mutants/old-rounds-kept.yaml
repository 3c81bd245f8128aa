breaks: the rounds before the previous one are erased
standsFor: an endless function that fills the disk
killedBy:
  test: test/app/runtime/workflows/journal
  title: keeps the journals of only the last two rounds
edits:
  - file: src/app/runtime/drivers/runs/journal-cleaner.ts
    text: |-
      if (round === 1) return
    replacement: |-
      if (round < 2_000_000) return
