breaks: the cleanup knows every storage id that a replica has used
standsFor: records that stay on disk until a restart after two merges in quick succession
killedBy:
  test: test/sim/ranges/merge-leftovers
  title: a node that applies two merges in quick succession deletes the records written between them
edits:
  - file: src/store/replicas/loop/replica-events.ts
    text: |-
      background().lifecycle.onAbsorbed(replica)
    replacement: |-
      void replica
