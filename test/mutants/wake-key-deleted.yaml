breaks: callers can tell that a sleeping app is deployed
standsFor: a call during a shutdown that never gets a host
killedBy:
  test: test/platform/runner/runner
  title: wakes for a new caller after its wake key was deleted
edits:
  - file: src/platform/runner/scaler.ts
    text: |-
      { put: key, value: plan, ifVersion: basis.plan },
    replacement: |-
      ...(plan.hosts.some(isActive) ? [] : [{ delete: deployKeys.deployed(app) }]),
            { put: key, value: plan, ifVersion: basis.plan },
