breaks: each page of a transaction's scan is a new read
standsFor: a later page that is older than a get before it
killedBy:
  test: test/sim/client/overdue-reads
  title: in a reverse scan with a limit
edits:
  - file: src/client/transactions/attempt.ts
    text: |-
      this.reads.countScan()
    replacement: |-
      this.reads.countScan()
          let at: Version | undefined
  - file: src/client/transactions/attempt.ts
    text: |-
      const page = await this.#track(() => pages.read({ ...span, reverse, keysOnly, limit }))
    replacement: |-
      const page = await this.#track(() => pages.read({ ...span, reverse, keysOnly, limit, at }))
            at = page.resume !== null && contains(page.range, page.resume) ? page.version : undefined
