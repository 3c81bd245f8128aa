breaks: a canary must stay up before it replaces the old hosts
standsFor: a deploy that succeeds although its release crashes a second later
killedBy:
  test: test/platform/deploy/operations
  title: is rolled back if its hosts crash
edits:
  - file: src/platform/runner/rollout.ts
    text: |-
      isRollback ? 0 : spec.minHealthyMs
    replacement: |-
      isRollback ? 0 : 0 * spec.minHealthyMs
