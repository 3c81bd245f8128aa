breaks: an incremental GC sweep also visits the keys that the previous sweep deferred
standsFor: a garbage collector that never returns to what it skipped
killedBy:
  test: test/sim/ranges/gc
  title: visits only the changed keys of a range that takes many passes to scan, and leaves no garbage
edits:
  - file: src/store/replicas/background/gc/sweep.ts
    text: |-
      const keys = new Set(last.deferred)
    replacement: |-
      const keys = new Set<Key>()
