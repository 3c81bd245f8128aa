breaks: a plan replaces only the plan from which it was computed
standsFor: two scalers that both start hosts
edits:
  - file: src/platform/runner/scaler.ts
    text: |-
      { put: key, value: plan, ifVersion: basis.plan },
    replacement: |-
      { put: key, value: plan },
