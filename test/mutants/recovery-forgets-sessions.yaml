breaks: a request is applied at most once, even across a recovery
standsFor: a retry that finds an empty session table
killedBy:
  test: test/sim/recovery/lost-majority
  title: does not execute a write again whose reply was lost with the leader
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |2
          expiryThreshold: threshold,
    replacement: ''
