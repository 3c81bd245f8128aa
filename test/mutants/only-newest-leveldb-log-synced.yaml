breaks: a state sync covers all of LevelDB's log files
standsFor: a synced put whose predecessors are lost (LevelDB 1.20)
killedBy:
  test: test/store/storage/leveldb-files
  title: 'a sync covers every log file: no finished write is lost, even if a memtable was just replaced'
edits:
  - file: src/store/storage/leveldb/sync-files.ts
    text: |-
      await Promise.all(names.filter((name) => name.endsWith('.log')).map((name) => syncData(join(directory, name))))
    replacement: |-
      await Promise.all(names.filter((name) => name.endsWith('.log')).sort().slice(-1).map((name) => syncData(join(directory, name))))
