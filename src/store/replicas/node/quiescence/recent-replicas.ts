import type { RangeId } from '../../../../common/base/ids.js'
import type { Replica } from '../../replica/replica.js'

export const PERIOD_TICKS = 50
const ROTATION_SIZE = 400

/**
 * The subset of replicas that frequent background jobs visit, so that their cost does not grow with the number of idle
 * ranges. It holds the replicas that were active in this one-second period or the previous one. A rotating batch of all
 * replicas is added, so that idle ones are not neglected: with 10,000 of them, each is visited every 25 seconds.
 */
export class RecentReplicas {
  readonly #all: ReadonlyMap<RangeId, Replica>
  #currentPeriod = new Set<Replica>()
  #previousPeriod = new Set<Replica>()
  #rotation: Replica[] = []
  #rotationCursor: Iterator<Replica, undefined>

  constructor(all: ReadonlyMap<RangeId, Replica>) {
    this.#all = all
    this.#rotationCursor = all.values()
  }

  /** Whether the node has so few replicas that jobs simply visit all of them. */
  get coversAll(): boolean {
    return this.#all.size <= ROTATION_SIZE
  }

  add(replica: Replica): void {
    if (!this.coversAll) this.#currentPeriod.add(replica)
  }

  /** Call this every `PERIOD_TICKS`. */
  startPeriod(): void {
    this.#previousPeriod = this.#currentPeriod
    this.#currentPeriod = new Set()
    this.#rotation = []
    for (let remaining = this.coversAll ? 0 : ROTATION_SIZE; remaining > 0; remaining--) {
      const { value } = this.#rotationCursor.next()
      if (value === undefined) this.#rotationCursor = this.#all.values()
      else this.#rotation.push(value)
    }
    for (const replica of this.#rotation) this.#previousPeriod.add(replica)
  }

  /** Only this period's rotating batch. It stays small even when thousands of ranges have just held elections. */
  rotation(): Iterable<Replica> {
    return this.coversAll ? this.#all.values() : this.#stillRegistered(this.#rotation)
  }

  values(): Iterable<Replica> {
    if (this.coversAll) return this.#all.values()
    for (const replica of this.#currentPeriod) this.#previousPeriod.add(replica)
    return this.#stillRegistered([...this.#previousPeriod])
  }

  #stillRegistered(replicas: readonly Replica[]): Replica[] {
    return replicas.filter((replica) => this.#all.get(replica.range) === replica)
  }
}
