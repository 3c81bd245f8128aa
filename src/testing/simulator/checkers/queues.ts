import type { NodeId } from '../../../common/base/ids.js'
import type { QueueUsage } from '../../../store/replicas/base/queue-usage.js'
import type { Violations } from './violations.js'

/** Checks that every queue stays within its limit. */
export class QueueChecker {
  readonly #violations: Violations
  readonly #longest = new Map<string, number>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /** The maximum length of each queue, over all nodes. */
  get longest(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#longest)
  }

  check(node: NodeId, queues: readonly QueueUsage[]): void {
    for (const { name, length, bound } of queues) {
      this.#violations.require(
        length >= 0 && length <= bound,
        () => `node ${node}: ${name} at ${length}, beyond the bound of ${bound}`,
      )
      if (length > (this.#longest.get(name) ?? -1)) this.#longest.set(name, length)
    }
  }
}
