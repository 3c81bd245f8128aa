breaks: a snapshot omits only change logs that the receiving node already has
standsFor: a request executed twice because a new replica lacks outcomes from before a split
killedBy:
  test: test/store/replicas/ancestor-logs
  title: end where the history of a local relative branches off
edits:
  - file: src/store/replicas/background/snapshots/ancestor-logs.ts
    text: |-
      upTo = maxVersion(upTo, sharedHistoryEnd(ends, machine.bookkeeping))
    replacement: |-
      upTo = maxVersion(splitVersion, sharedHistoryEnd(ends, machine.bookkeeping))
