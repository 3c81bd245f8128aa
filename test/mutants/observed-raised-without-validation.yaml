breaks: a transaction's view advances only after a revalidation
standsFor: a read of an old key that hides a change to another
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return pages
    replacement: |-
      for (const { range, resolved } of fresh) this.#resolvedByRange.set(range, resolved)
          return pages
