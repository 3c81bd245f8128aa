breaks: a retired range serves nothing
standsFor: follower reads that miss the writes of the merged range
edits:
  - file: src/store/replicas/replica/matches-descriptor.ts
    text: |-
      if (replica.isRetired) return false
    replacement: |-
      if (replica.isRetired && keys.length < 0) return false
