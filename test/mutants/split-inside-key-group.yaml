breaks: a split never divides a key group
standsFor: a split key chosen by size alone, in the middle of a row's column families
killedBy:
  test: test/store/kv/state-machine
  title: never divides a key group
edits:
  - file: src/store/kv/split.ts
    text: |2
        if (splitsKeyGroup(command.at)) return { kind: 'invalid', reason: 'cannot split inside a key group' }
    replacement: ''
  - file: src/store/storage/state/split-key.ts
    text: |-
      let split = { key: group ?? middle, smallerBytes: 0 }
    replacement: |-
      let split = { key: middle, smallerBytes: 0 }
