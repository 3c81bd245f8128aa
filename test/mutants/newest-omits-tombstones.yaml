breaks: a scan reports the versions of deletes
standsFor: a callback that sees half of a move
simulation: transactions
edits:
  - file: src/store/storage/state/page-scan.ts
    text: |-
      if (record?.value === null) this.#newest = maxVersion(this.#newest, record.version)
    replacement: |-
      if (record?.value === null && this.#page.reverse) this.#newest = maxVersion(this.#newest, record.version)
