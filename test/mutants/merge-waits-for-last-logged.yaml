breaks: a range is empty once its last record is old, even if transactions still read it
standsFor: a queue whose ranges never merge under a transactional consumer
killedBy:
  test: test/sim/ranges/merges
  title: 'a drained queue is back to three ranges (transactional consumer: true)'
edits:
  - file: src/store/replicas/background/merges/empty-ranges.ts
    text: |-
      return lastWrittenOf(bookkeeping) < bookkeeping.gcThreshold
    replacement: |-
      return bookkeeping.lastLogged < bookkeeping.gcThreshold
