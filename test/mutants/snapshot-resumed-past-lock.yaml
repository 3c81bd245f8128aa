breaks: an incremental snapshot needs the history since the oldest lock
standsFor: a collected tombstone that counts as corruption
killedBy:
  test: test/store/replicas/transactions
  title: a snapshot that is interrupted within a resolve does not count its records, and needs the history since the lock
edits:
  - file: src/store/replicas/base/state/slices.ts
    text: |-
      return progress.upTo <= clock && (oldestLock >= gcThreshold || !includesKeys(progress))
    replacement: |-
      return progress.upTo <= clock && (maxVersion(oldestLock, progress.upTo) >= gcThreshold || !includesKeys(progress))
