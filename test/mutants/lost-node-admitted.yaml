breaks: a node that was declared lost is rejected
standsFor: split brain after a lost node comes back
edits:
  - file: src/store/storage/peer-incarnations.ts
    text: |2
          if (this.#isLost({ node, rejoins: history.rejoins })) throw declaredLostError(node)
    replacement: ''
