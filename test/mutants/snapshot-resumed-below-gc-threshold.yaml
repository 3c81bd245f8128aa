breaks: a replica gets an incremental snapshot only if it has all records up to the GC threshold
standsFor: a node that returns after tombstones were garbage-collected and resurrects deleted keys
killedBy:
  test: test/store/replicas/snapshot-stream
  title: is rejected if the receiver's state is too old for it
edits:
  - file: src/store/replicas/base/state/slices.ts
    text: |-
      return progress.upTo <= clock && (oldestLock >= gcThreshold || !includesKeys(progress))
    replacement: |-
      return progress.upTo <= Math.max(clock, gcThreshold)
