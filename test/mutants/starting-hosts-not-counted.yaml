breaks: starting hosts count as capacity
standsFor: a burst of processes at every cold start
killedBy:
  test: test/platform/runner/scaler
  title: a scaler plans no second host while the first one is starting
edits:
  - file: src/platform/runner/plan.ts
    text: |-
      for (let hosts = current.length; hosts < wanted; hosts++)
    replacement: |-
      for (let hosts = ready; hosts < wanted; hosts++)
