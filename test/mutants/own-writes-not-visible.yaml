breaks: a follower read includes the client's own writes
standsFor: read-your-writes that holds only most of the time
edits:
  - file: src/client/routing/dispatcher.ts
    text: |-
      this.#calls.see(reply.version)
    replacement: |-
      if (reply.kind === 'rows' || reply.kind === 'page') this.#calls.see(reply.version)
