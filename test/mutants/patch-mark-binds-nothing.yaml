breaks: a patch has one answer for a subject, on every host
standsFor: an order that is authorized at one bank and captured at another
killedBy:
  simulation: releases
  seed: 3
edits:
  - file: src/app/runtime/worker/functions/patches.ts
    text: |-
      this.#neededByLiveTurn.add(name)
    replacement: |-
      this.#neededByLiveTurn.delete(name)
