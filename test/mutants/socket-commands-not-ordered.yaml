breaks: a command waits for the outcome of its predecessor
standsFor: commands that a slow authorize reorders
killedBy:
  test: test/app/http/socket/commands
  title: stay in order behind a slow authorize
edits:
  - file: src/app/http/socket/session.ts
    text: |-
      if (endpoint.isWrite) await this.#awaitPredecessor(message)
    replacement: |-
      if (endpoint.isWrite && message.n < 0) await this.#awaitPredecessor(message)
