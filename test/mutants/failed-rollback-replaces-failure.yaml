breaks: the failure that defines a rollback's generation stays in the plan
standsFor: an app that never starts again after an outage of its database
edits:
  - file: src/platform/runner/rollout.ts
    text: |-
      return isRollback ? plan : fail(observation, release)
    replacement: |-
      return fail(observation, release)
