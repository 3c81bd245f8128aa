breaks: a client is responsive only if the frame that it has acknowledged is recent
standsFor: a ghost that a server brings back when it resumes after a pause
killedBy:
  test: test/app/http/socket/presence
  title: is not brought back by a server that resumes, and reads its old acknowledgement
edits:
  - file: src/app/http/socket/wire.ts
    text: |-
      Math.max(this.aliveAtMs, sentMs)
    replacement: |-
      Math.max(sentMs, this.#shared.clock.monotonicMs())
