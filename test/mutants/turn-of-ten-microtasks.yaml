breaks: a turn ends when the microtask queue is empty
standsFor: a function that fails once it has a few more layers of async helpers
edits:
  - file: src/app/runtime/worker/functions/microtasks.ts
    text: |-
      if (waiters.length === 1) process.nextTick(passThroughQueues)
    replacement: |-
      let chain = Promise.resolve()
      for (let count = 0; count < 10; count++) chain = chain.then(() => {})
      void chain.then(releaseWaiters)
