breaks: a replica of an absorbed range never blocks a successor for good
standsFor: a range that needs a leader to get the voter that would elect one
killedBy:
  test: test/store/replicas/meta-publisher
  title: reports a range that was split off after a merge
edits:
  - file: src/store/replicas/node/index/meta-publisher.ts
    text: |-
      leaderNode !== null) return false
    replacement: |-
      leaderNode !== undefined) return false
