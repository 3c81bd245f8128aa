import type { ClusterPlan } from './types.js'

/** Tracks active faults that would outlive the test process, and heals any that remain when the run ends. */
export class ActiveFaults {
  readonly #undos = new Set<() => Promise<void>>()

  prepare({ scope }: ClusterPlan, description: string): void {
    scope.defer(description, () => this.#healAll())
  }

  /** Registers a fault, and returns an idempotent function that heals it. */
  add(undo: () => Promise<void>): () => Promise<void> {
    const once = async (): Promise<void> => {
      if (this.#undos.delete(once)) await undo()
    }
    this.#undos.add(once)
    return once
  }

  async #healAll(): Promise<void> {
    for (const undo of [...this.#undos]) await undo()
  }
}
