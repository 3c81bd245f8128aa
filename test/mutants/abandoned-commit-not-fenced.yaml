breaks: a later write rules out a commit of unknown outcome
standsFor: a delayed commit that overwrites a later put
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |2
          if (error.mayHaveBeenApplied) calls.order.abandonCommit(this.#call, commit)
    replacement: ''
