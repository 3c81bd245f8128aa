breaks: a storage id is dropped only if no other range keeps its state under it
standsFor: one side of a split that loses its data when the other side's state is replaced
killedBy:
  test: test/store/replicas/lifecycle
  title: only deletes its own part of a storage that it shares with the other half of a split
edits:
  - file: src/store/replicas/node/state/orphaned-data.ts
    text: |-
      const released = remaining === undefined ? [EVERYTHING] : releasedSpans(spans, remaining)
    replacement: |-
      const released = releasedSpans(spans, remaining ?? []).length > 0 ? [EVERYTHING] : []
