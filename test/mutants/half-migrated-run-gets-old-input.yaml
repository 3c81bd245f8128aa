breaks: a round that 0.7.0 has half migrated does not reach the new code with its old input
standsFor: a bill of NaN cents
killedBy:
  test: test/app/runtime/workflows/changes/migrated-runs
  title: stalls with its advice, and bills nothing
edits:
  - file: src/app/runtime/worker/functions/function-job.ts
    text: |-
      isUnmigrated ? inputVersion : undefined
    replacement: |-
      undefined
