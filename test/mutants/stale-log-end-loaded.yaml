breaks: a log that retention has read is not used to load an entity that has been in memory since
standsFor: a run that is deleted although it has just started
killedBy:
  test: test/app/runtime/retention/runs
  title: keeps a run that takes over an id while the old log is being read, and has been evicted again
edits:
  - file: src/app/runtime/owner/shard.ts
    text: |-
      if (this.#logEnds.has(id)) this.#logEnds.set(id, log)
    replacement: |-
      this.#logEnds.set(id, log)
