breaks: a snapshot omits only change logs that the receiving node already has
standsFor: a request executed twice because a new replica lacks outcomes from before a split
edits:
  - file: src/store/replicas/background/snapshots/ancestor-logs.ts
    text: |-
      upTo = maxVersion(upTo, sharedHistoryEnd(ends, machine.bookkeeping))
    replacement: |-
      upTo = maxVersion(splitVersion, sharedHistoryEnd(ends, machine.bookkeeping))
