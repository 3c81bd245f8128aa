breaks: rows go with their entity, at once
standsFor: a deleted room whose messages can still be listed
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/model/entity/collections/transition-rows.ts
    text: |-
      isQueue(name) ? dueRow(key, name, null) : generationRow(key, name, null)
    replacement: |-
      dueRow(key, name, null)
