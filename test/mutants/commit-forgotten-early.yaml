breaks: a commit record stays until all keys are resolved
standsFor: a part that is rolled back after a split
killedBy:
  test: test/sim/transactions/protocol
  title: keeps locks through splits and a restart, and resolves every part
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      progress.unresolved = progress.unresolved.flatMap((each) => difference(each, [span]))
    replacement: |-
      progress.unresolved = progress.unresolved.flatMap((each) => difference(each, [span, each]))
