breaks: a span condition counts its rows
standsFor: a delete that a scan does not conflict with
simulation: transactions
edits:
  - file: src/store/replicas/replica/span-checks.ts
    text: |-
      if (next === null) return done(rows.length === count ? 'unchanged' : 'changed')
    replacement: |-
      if (next === null) return done(rows.length <= count ? 'unchanged' : 'changed')
