breaks: a large input of continueAsNew belongs to the new round
standsFor: a round whose input is deleted with its predecessor
edits:
  - file: src/app/runtime/worker/functions/outgoing-values.ts
    text: |-
      type === 'continued' && this.#scope.length > 0
    replacement: |-
      type === 'continued' && this.#scope.length < 0
