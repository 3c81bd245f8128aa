breaks: the failure that defines a rollback's generation stays in the plan
standsFor: an app that never starts again after an outage of its database
killedBy:
  test: test/platform/deploy/rollback
  title: to a release that cannot start either recovers when the outage ends
edits:
  - file: src/platform/runner/rollout.ts
    text: |-
      return isRollback ? plan : fail(observation, release)
    replacement: |-
      return fail(observation, release)
