breaks: a retry has the sequence number of its first attempt
standsFor: a client whose retries look like new requests
killedBy:
  test: test/client/retries
  title: have the same session, sequence and first version, whatever was read meanwhile
edits:
  - file: src/client/calls/call-tracker.ts
    text: |-
      if (call.mutation) this.#sequenceOf(call)
    replacement: |-
      if (call.mutation) {
            if (call.sequence !== 0) this.#sequences.settle(call.sequence)
            call.sequence = 0
            this.#sequenceOf(call)
          }
