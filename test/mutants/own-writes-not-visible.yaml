breaks: a follower read includes the client's own writes
standsFor: read-your-writes that holds only most of the time
killedBy:
  test: test/sim/client/write-fences
  title: does not land after a later follower get
edits:
  - file: src/client/routing/dispatcher.ts
    text: |-
      this.#calls.see(reply.version)
    replacement: |-
      if (reply.kind === 'rows' || reply.kind === 'page') this.#calls.see(reply.version)
