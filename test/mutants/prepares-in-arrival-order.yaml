breaks: the oldest waiting prepare goes first
standsFor: transactions on a busy key that keep aborting each other
killedBy:
  test: test/sim/transactions/protocol
  title: grants a key to the oldest transaction first, so that none is aborted
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      return turn - TURNS[b.kind] || (turn === 0 ? 0 : comparePriorities(a.priority!, b.priority!))
    replacement: |-
      return turn - TURNS[b.kind] || (turn <= 1 ? 0 : comparePriorities(a.priority!, b.priority!))
