breaks: suspending a function never rejects its promises
standsFor: catch and finally blocks that run whenever a function waits
killedBy:
  test: test/app/runtime/workflows/cleanup
  title: does not run a catch block because the function is suspended
edits:
  - file: src/app/runtime/worker/functions/open-steps.ts
    text: |-
      get size(): number {
    replacement: |-
      values(): Iterable<OpenStep> {
        return this.#byName.values()
      }

      get size(): number {
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      isOpen(step: string): boolean {
    replacement: |-
      suspend(): void {
        for (const { promise } of this.#open.values()) promise.settle('rejected', new Error('suspended'))
      }

      isOpen(step: string): boolean {
  - file: src/app/runtime/worker/functions/function-job.ts
    text: |-
      this.#host.drop(this)
    replacement: |-
      if (this.#host.ports.checksReplay) this.#function.execution.suspend()
      this.#host.drop(this)
