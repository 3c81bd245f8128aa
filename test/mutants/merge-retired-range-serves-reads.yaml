breaks: a retired range serves nothing
standsFor: follower reads that miss the writes of the merged range
killedBy:
  test: test/sim/ranges/merges
  title: serves not even a follower read from the retired range
edits:
  - file: src/store/replicas/replica/matches-descriptor.ts
    text: |-
      if (replica.isRetired) return false
    replacement: |-
      if (replica.isRetired && keys.length < 0) return false
