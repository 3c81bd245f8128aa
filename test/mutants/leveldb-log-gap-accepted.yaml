breaks: a gap in LevelDB's log files is detected before anything is read
standsFor: LevelDB skipping a corrupt block of its log and continuing with later ones
killedBy:
  test: test/store/storage/leveldb-files
  title: a zeroed block is detected before LevelDB replays the log
edits:
  - file: src/store/storage/leveldb/log-check.ts
    text: |-
      problems.push(`log file ${number}: ${item.problem}`)
    replacement: |-
      nextSequence = null
  - file: src/store/storage/leveldb/log-check.ts
    text: |-
      const isNext = nextSequence === null ? sequence <= manifest.lastSequence + 1 : sequence === nextSequence
    replacement: |-
      const isNext = nextSequence === null || sequence === nextSequence
