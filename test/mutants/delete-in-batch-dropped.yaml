breaks: a batch is written completely or not at all
standsFor: a partly written batch that is acknowledged
edits:
  - file: src/store/kv/writes.ts
    text: |-
      results.push(batch.delete(write.key, command.version))
    replacement: |-
      results.push(command.writes.length === 1 && batch.delete(write.key, command.version))
