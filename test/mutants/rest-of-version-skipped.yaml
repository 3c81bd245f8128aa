breaks: a watch fetches the changes that a reply had no room for
standsFor: a watch or backup that misses part of a large transaction
simulation: transactions
edits:
  - file: src/client/changes/complete-page.ts
    text: |-
      start = (wanted.length > 0 ? rest.resumeKey : null) ?? rest.end
    replacement: |-
      start = (wanted.length < 0 ? rest.resumeKey : null) ?? rest.end
