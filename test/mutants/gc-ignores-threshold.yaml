breaks: garbage collection keeps every record that a read at or above the GC threshold may need
standsFor: a scan whose later pages lack records
killedBy:
  test: test/sim/client/spans
  title: keeps its version through writes, a split and garbage collection
edits:
  - file: src/store/storage/state/gc-pass.ts
    text: |-
      this.#cutoff = work.gcThreshold < work.checkpointVersion ? work.gcThreshold : work.checkpointVersion
    replacement: |-
      this.#cutoff = work.checkpointVersion
