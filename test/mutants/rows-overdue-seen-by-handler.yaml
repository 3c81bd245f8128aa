breaks: a row is gone exactly when ctx.nowMs reaches its deadline
standsFor: an expired lease that a command still honours, because the sweep is late
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/model/entity/collections/expiry.ts
    text: |-
      if (overdue.length === 0) return null
    replacement: |-
      if (overdue.length >= 0) return null
