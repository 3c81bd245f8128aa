breaks: callers can tell that a sleeping app is deployed
standsFor: a call during a shutdown that never gets a host
edits:
  - file: src/platform/runner/scaler.ts
    text: |-
      { put: key, value: plan, ifVersion: basis.plan },
    replacement: |-
      ...(plan.hosts.some(isActive) ? [] : [{ delete: deployKeys.deployed(app) }]),
            { put: key, value: plan, ifVersion: basis.plan },
