breaks: a state sync covers all of LevelDB's log files
standsFor: a synced put whose predecessors are lost (LevelDB 1.20)
edits:
  - file: src/store/storage/leveldb/sync-files.ts
    text: |-
      await Promise.all(names.filter((name) => name.endsWith('.log')).map((name) => syncData(join(directory, name))))
    replacement: |-
      await Promise.all(names.filter((name) => name.endsWith('.log')).sort().slice(-1).map((name) => syncData(join(directory, name))))
