breaks: a watcher learns that changes it has seen may have been undone
standsFor: caches that keep lost writes after a restore
killedBy:
  test: test/sim/recovery/lost-majority
  title: records which writes may be missing, invalidates watch cursors, and reuses no range id
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |2
          gcThreshold: threshold,
    replacement: ''
