breaks: a node can prove that it never voted in a range whose split it skipped
standsFor: a range without a majority after one lost disk
killedBy:
  test: test/store/replicas/skipped-splits
  title: is created after a restart, if its parent was removed here after the snapshot
edits:
  - file: src/store/replicas/replica/vacated.ts
    text: |-
      return replica.vacated ?? spanIfMember(replica.id, replica.descriptor)
    replacement: |-
      return spanIfMember(replica.id, replica.descriptor)
