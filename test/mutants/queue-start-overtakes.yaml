breaks: a start runs only after the one that it follows
standsFor: events that reach an endpoint out of order after a takeover
killedBy:
  test: test/app/runtime/limits/queue
  title: keeps the order of the starts before and after one that is discarded
edits:
  - file: src/app/runtime/drivers/queues/start-order.ts
    text: |-
      follows !== undefined && !this.#recent.has(follows)
    replacement: |-
      follows === '' && !this.#recent.has(follows)
