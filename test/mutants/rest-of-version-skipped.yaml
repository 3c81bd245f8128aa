breaks: a watch fetches the changes that a reply had no room for
standsFor: a watch or backup that misses part of a large transaction
killedBy:
  test: test/sim/transactions/faults-and-limits
  title: gets transactions that share a version in one batch, although they exceed a message
edits:
  - file: src/client/changes/complete-page.ts
    text: |-
      start = (wanted.length > 0 ? rest.resumeKey : null) ?? rest.end
    replacement: |-
      start = (wanted.length < 0 ? rest.resumeKey : null) ?? rest.end
