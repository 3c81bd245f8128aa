breaks: a run under the id of an erased one gets new idempotency keys
standsFor: a provider that skips a real charge
killedBy:
  test: test/app/runtime/workflows/restored-keys/table
  title: one id and input after its retention, and that of 0 other runs
edits:
  - file: src/app/runtime/owner/erasure/erased-ids.ts
    text: |-
      generation === counts.generation
    replacement: |-
      generation > counts.generation
