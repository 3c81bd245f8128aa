import type { RangeId } from '../../../common/base/ids.js'
import type { Replica } from '../replica.js'

export const PERIOD_TICKS = 50
const RESTING_PER_PERIOD = 400

/**
 * What frequent jobs look at instead of all replicas: those that have had a turn in this second or the last, and by turns
 * some of the others. Each of 10,000 resting replicas is among them every 25 seconds.
 */
export class RecentReplicas {
  readonly #all: ReadonlyMap<RangeId, Replica>
  #now = new Set<Replica>()
  #before = new Set<Replica>()
  #share: Replica[] = []
  #rest: Iterator<Replica, undefined>

  constructor(all: ReadonlyMap<RangeId, Replica>) {
    this.#all = all
    this.#rest = all.values()
  }

  get areAll(): boolean {
    return this.#all.size <= RESTING_PER_PERIOD
  }

  add(replica: Replica): void {
    if (!this.areAll) this.#now.add(replica)
  }

  tick(tick: number): void {
    if (tick % PERIOD_TICKS !== 0) return
    this.#before = this.#now
    this.#now = new Set()
    this.#share = []
    for (let left = this.areAll ? 0 : RESTING_PER_PERIOD; left > 0; left--) {
      const { value } = this.#rest.next()
      if (value === undefined) this.#rest = this.#all.values()
      else this.#share.push(value)
    }
    for (const replica of this.#share) this.#before.add(replica)
  }

  /** Only those that this period takes by turns: few, even when thousands have just elected. */
  share(): Iterable<Replica> {
    return this.areAll ? this.#all.values() : this.#present(this.#share)
  }

  values(): Iterable<Replica> {
    if (this.areAll) return this.#all.values()
    for (const replica of this.#now) this.#before.add(replica)
    return this.#present([...this.#before])
  }

  #present(replicas: readonly Replica[]): Replica[] {
    return replicas.filter((replica) => this.#all.get(replica.range) === replica)
  }
}
