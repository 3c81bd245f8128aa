breaks: repeated crashes of a new release roll it back
standsFor: a memory leak that keeps an app crashing
killedBy:
  test: test/platform/deploy/rollout
  title: is rolled back although one of its hosts stays up
edits:
  - file: src/platform/runner/rollout.ts
    text: |-
      plan.bake.crashes + Number(hasServingHostCrashed(observation))
    replacement: |-
      plan.bake.crashes
