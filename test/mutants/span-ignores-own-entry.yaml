breaks: a span condition sees earlier commands of its entry
standsFor: a phantom under load
simulation: transactions
edits:
  - file: src/store/kv/entry-batch.ts
    text: |-
      return verdict === 'unchanged' && !this.records.some(({ key }) => contains(span, key))
    replacement: |-
      return verdict === 'unchanged' && !this.records.some(({ key }) => contains(span, key) && this.hasUnlocked)
