breaks: a range is reported as absent only when that is certain
standsFor: a range that is not found although the split that creates it was acknowledged
killedBy:
  test: test/client/status
  title: is inconclusive if a leaderless range may have committed the split
edits:
  - file: src/client/status.ts
    text: |-
      return { newest, isAbsent: matches.length === 0 && haveAnswered && [...replicas.values()].every(hasAppliedAll) }
    replacement: |-
      return { newest, isAbsent: matches.length === 0 && haveAnswered }
