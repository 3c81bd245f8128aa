breaks: a reader gets the parts from the snapshot that has their head
standsFor: a download that fails because the value was replaced
killedBy:
  test: test/sim/client/buckets
  title: keeps streaming a value that is deleted and swept meanwhile
edits:
  - file: src/client/buckets/download.ts
    text: |-
      this.#snapshot!.getMany
    replacement: |-
      this.#context.db.getMany
