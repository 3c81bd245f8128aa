breaks: a span condition sees earlier commands of its entry
standsFor: a phantom under load
killedBy:
  test: test/sim/transactions/protocol
  title: fail validation after an insert in a scanned span
edits:
  - file: src/store/kv/entry-batch.ts
    text: |-
      return verdict === 'unchanged' && !this.records.some(({ key }) => contains(span, key))
    replacement: |-
      return verdict === 'unchanged' && !this.records.some(({ key }) => contains(span, key) && this.hasUnlocked)
