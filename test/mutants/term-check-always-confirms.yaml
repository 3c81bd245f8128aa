breaks: a voter confirms a read only if it is still in the leader's term
standsFor: a stale read after a process pause
killedBy:
  test: test/sim/ranges/term-checks
  title: a deposed leader that hears nothing but the answers to its term checks serves no stale read
edits:
  - file: src/store/replicas/requests/reads/term-checks.ts
    text: |-
      return local?.id === replica && local.raft.term === term
    replacement: |-
      return local !== undefined || replica + term >= 0
