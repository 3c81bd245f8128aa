breaks: a lease starts when its heartbeat round was sent, not when it was answered
standsFor: stale lease reads under pauses and clock jumps (YugabyteDB)
killedBy:
  test: test/store/replicas/lease
  title: counts from when the round was sent, not from when it was answered
edits:
  - file: src/store/replicas/replica/lease.ts
    text: |-
      this.#lastConfirmed = this.#unconfirmed.shift()!
    replacement: |-
      this.#lastConfirmed = {
              round: this.#unconfirmed.shift()!.round,
              monotonicMs: this.#clocks.monotonicMs(),
              wallMs: this.#clocks.wallMs(),
            }
