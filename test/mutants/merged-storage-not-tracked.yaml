breaks: the cleanup knows every storage id that a replica has used
standsFor: records that stay on disk until a restart after two merges in quick succession
edits:
  - file: src/store/replicas/loop/replica-events.ts
    text: |-
      background().lifecycle.onAbsorbed(replica)
    replacement: |-
      void replica
