breaks: the GC threshold does not pass the oldest version that is being read
standsFor: an export of a large range that fails after ten minutes
killedBy:
  test: test/store/replicas/threshold-advancer
  title: stays below a version that is read repeatedly
edits:
  - file: src/store/replicas/background/gc/threshold-advancer.ts
    text: |-
      const target = this.#deps.diskSpace.isLocalDiskFull ? retention.gcTarget : retention.gcTargetWithReaders
    replacement: |-
      const target = retention.gcTarget
