breaks: a worker grants its slots to the owner with the most urgent tasks
standsFor: bulk work that takes half of the slots from urgent work once there are two hosts
killedBy:
  test: test/app/runtime/limits/priorities-across-hosts
  title: long jobs of priority 1 go before another host's of priority 3
edits:
  - file: src/app/runtime/drivers/runs/task-queue.ts
    text: |-
      #frontPriority(): Priority | undefined {
    replacement: |-
      #frontPriority(): Priority | undefined {
      if (this.size >= 0) return undefined
