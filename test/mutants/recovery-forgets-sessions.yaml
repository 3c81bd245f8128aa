breaks: a request is applied at most once, even across a recovery
standsFor: a retry that finds an empty session table
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |2
          expiryThreshold: threshold,
    replacement: ''
