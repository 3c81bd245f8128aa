breaks: a batch is written only if all its conditions hold
standsFor: two writers that both win a compare-and-swap
killedBy:
  test: test/store/kv/state-machine
  title: if one condition of a batch fails, nothing of it is written
edits:
  - file: src/store/kv/writes.ts
    text: |-
      for (const condition of command.conditions) {
    replacement: |-
      for (const condition of command.conditions.slice(0, 1)) {
