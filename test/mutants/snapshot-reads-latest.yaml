breaks: all reads of a snapshot use its version
standsFor: a report whose total never existed
killedBy:
  test: test/sim/client/spans
  title: keeps its version through writes, a split and garbage collection
edits:
  - file: src/client/transactions/snapshot.ts
    text: |-
      const rows = await this.#core.get(keys, { ...this.#call, at: this.version })
    replacement: |-
      const rows = await this.#core.get(keys, this.#call)
