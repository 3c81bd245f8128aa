breaks: a batch writes nothing if one of its conditions fails
standsFor: a failed transaction that leaves some of its writes behind
killedBy:
  test: test/store/kv/state-machine
  title: if one condition of a batch fails, nothing of it is written
edits:
  - file: src/store/kv/writes.ts
    text: |-
      if (failed.length > 0) return { kind: 'conditionFailed', version: command.version, failed }
    replacement: |-
      const writes = command.writes.filter(({ key }) => !failed.some((each) => each.key === key))
        if (writes.length === 0 && failed.length > 0) return { kind: 'conditionFailed', version: command.version, failed }
  - file: src/store/kv/writes.ts
    text: |-
      return { kind: 'written', version: command.version, ...write(command, sums, batch) }
    replacement: |-
      return { kind: 'written', version: command.version, ...write({ ...command, writes }, sums, batch) }
