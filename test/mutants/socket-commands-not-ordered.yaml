breaks: a command waits for the outcome of its predecessor
standsFor: commands that a slow authorize reorders
simulation: realtime
edits:
  - file: src/app/http/socket/session.ts
    text: |-
      if (endpoint.isChange) await this.#order.awaitTurn(message)
    replacement: |-
      if (endpoint.isChange && message.n < 0) await this.#order.awaitTurn(message)
