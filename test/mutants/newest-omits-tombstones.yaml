breaks: a scan reports the versions of deletes
standsFor: a callback that sees half of a move
killedBy:
  test: test/sim/transactions/protocol
  title: report the version of a delete, and of the oldest lock
edits:
  - file: src/store/storage/state/page-scan.ts
    text: |-
      if (record?.value === null) this.#newest = maxVersion(this.#newest, record.version)
    replacement: |-
      if (record?.value === null && this.#page.reverse) this.#newest = maxVersion(this.#newest, record.version)
