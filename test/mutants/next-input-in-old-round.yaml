breaks: a large input of continueAsNew belongs to the new round
standsFor: a round whose input is deleted with its predecessor
killedBy:
  test: test/app/runtime/workflows/large-values
  title: keeps the large values of only its last two rounds
edits:
  - file: src/app/runtime/worker/functions/outgoing-values.ts
    text: |-
      type === 'continued' && this.#scope.length > 0
    replacement: |-
      type === 'continued' && this.#scope.length < 0
