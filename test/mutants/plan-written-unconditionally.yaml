breaks: a plan replaces only the plan from which it was computed
standsFor: two scalers that both start hosts
killedBy:
  test: test/platform/runner/scaler
  title: a scaler does not overwrite a plan that another has written meanwhile
edits:
  - file: src/platform/runner/scaler.ts
    text: |-
      { put: key, value: plan, ifVersion: basis.plan },
    replacement: |-
      { put: key, value: plan },
