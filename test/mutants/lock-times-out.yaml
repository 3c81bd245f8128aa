breaks: only the home range decides the fate of a lock
standsFor: a commit after its participants have rolled back
killedBy:
  test: test/sim/transactions/protocol
  title: aborts the transaction of a dead client, and refuses its late commit even after a restart
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      this.deliver({ type: 'push', id, anchor, span: keySpan((writes[0] ?? reads[0]!).start), hops: 0 })
    replacement: |-
      this.deliver({ type: 'resolve', commit: null, id, anchor, span: keySpan((writes[0] ?? reads[0]!).start), hops: 0 })
