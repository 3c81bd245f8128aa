breaks: a host inherits nothing from the runner's environment
standsFor: an app that finds the runner's password in its variables
killedBy:
  test: test/platform/runner/processes
  title: does not pass on the runner's environment
edits:
  - file: src/platform/runner/node/child-process.ts
    text: |-
      const child = spawnNodeGroup(args, env, ['pipe'])
    replacement: |-
      const child = spawnNodeGroup(args, { ...process.env, ...env }, ['pipe'])
