breaks: only its range can rule out a write of unknown outcome
standsFor: a client that relies on a lowest pending sequence which the range has not learned, so that the write lands after a later get
killedBy:
  test: test/client/retries
  title: the lowest open sequence advances past a write that timed out
edits:
  - file: src/client/calls/call-tracker.ts
    text: |2
          if (call.admitted) this.#admission.leave(call)
    replacement: |2
          if (call.sequence < this.#sequences.lowest) this.#unblock(this.order.markSettled(call, false))
          if (call.admitted) this.#admission.leave(call)
