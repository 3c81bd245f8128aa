breaks: a node that was declared lost is rejected
standsFor: split brain after a lost node comes back
killedBy:
  test: test/store/storage/peer-incarnations
  title: a node declared lost is rejected until it has a new rejoin mark from after the recovery
edits:
  - file: src/store/storage/peer-incarnations.ts
    text: |2
          if (this.#isLost({ node, rejoins: history.rejoins })) throw declaredLostError(node)
    replacement: ''
