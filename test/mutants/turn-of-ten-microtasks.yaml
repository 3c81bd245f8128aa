breaks: a turn ends when the microtask queue is empty
standsFor: a function that fails once it has a few more layers of async helpers
killedBy:
  test: test/app/runtime/workflows/execution.property
  title: agrees with one call on plain promises, however often it is replayed and in whatever order its steps end
edits:
  - file: src/app/runtime/worker/functions/microtasks.ts
    text: |-
      if (waiters.length === 1) process.nextTick(passThroughQueues)
    replacement: |-
      let chain = Promise.resolve()
      for (let count = 0; count < 10; count++) chain = chain.then(() => {})
      void chain.then(releaseWaiters)
