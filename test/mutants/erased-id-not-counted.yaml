breaks: a run under the id of an erased one gets new idempotency keys
standsFor: a provider that skips a real charge
killedBy:
  test: test/app/runtime/workflows/restored-keys/table
  title: one id and input after its retention, and that of 0 other runs
edits:
  - file: src/app/model/entity/shard-summary.ts
    text: |-
      generation === this.erasedRuns.generation
    replacement: |-
      generation > this.erasedRuns.generation
