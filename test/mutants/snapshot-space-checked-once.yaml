breaks: a snapshot is aborted before it uses up the disk reserve
standsFor: trusting the sender's size estimate
killedBy:
  test: test/sim/disk-faults/disk-reserve
  title: that does not fit is aborted if its size was understated
edits:
  - file: src/store/replicas/node/disk-space.ts
    text: |-
      const { self, disk } = this.#deps
    replacement: |-
      if (kind.startsWith('running')) return true
          const { self, disk } = this.#deps
