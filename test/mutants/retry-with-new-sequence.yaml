breaks: a retry has the sequence number of its first attempt
standsFor: a client whose retries look like new requests
quickSeed: 1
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
