breaks: a client's writes to one key are executed in the order in which they were issued
standsFor: unawaited writes that are retried out of order, so that the older value wins
killedBy:
  test: test/store/kv/state-machine
  title: are rejected until their predecessors have been executed, which may be in the same entry
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      return known !== null && known.kind !== 'overtaken'
    replacement: |-
      return known !== null || sequence !== origin.sequence
