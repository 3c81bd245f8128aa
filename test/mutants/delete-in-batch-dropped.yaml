breaks: a batch is written completely or not at all
standsFor: a partly written batch that is acknowledged
killedBy:
  test: test/store/kv/state-machine
  title: a delete reports whether there was a value, and writes a tombstone only then
edits:
  - file: src/store/kv/writes.ts
    text: |-
      results.push(batch.delete(write.key, command.version))
    replacement: |-
      results.push(command.writes.length === 1 && batch.delete(write.key, command.version))
