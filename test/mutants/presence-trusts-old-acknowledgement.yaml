breaks: a client is responsive only if the frame that it has acknowledged is recent
standsFor: a ghost that a server brings back when it resumes after a pause
simulation: realtime
edits:
  - file: src/app/http/socket/wire.ts
    text: |-
      Math.max(this.aliveAtMs, sentMs)
    replacement: |-
      Math.max(sentMs, this.#shared.clock.monotonicMs())
