breaks: only a stored result lets the next command run
standsFor: a command that is resent after its successor has run
simulation: realtime
edits:
  - file: src/app/http/socket/change-order.ts
    text: |-
      if (hasOutcome) this.#settled.add(n)
    replacement: |-
      this.#settled.add(n)
