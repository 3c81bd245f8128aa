/** Lets callers wait for a condition. Call `notifyAll` whenever it may have become true. */
export class ConditionVariable {
  #waiting: (() => void)[] = []

  notifyAll(): void {
    for (const wake of this.#waiting.splice(0)) wake()
  }

  /** Resolves with the first result that is neither null nor false. */
  async until<Value>(check: () => Value | null): Promise<Value> {
    for (;;) {
      const value = check()
      if (value !== null && value !== false) return value
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
  }
}
