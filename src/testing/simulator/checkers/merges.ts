import type { Descriptor } from '../../../common/base/descriptor.js'
import type { RangeId, Version } from '../../../common/base/ids.js'
import { contains, overlaps } from '../../../common/base/span.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import { mergeStateOf } from '../../../store/kv/merge.js'
import type { RangeMetadata, Seal } from '../../../store/kv/types.js'
import type { Replica } from '../../../store/replicas/replica/replica.js'
import type { RecordsModel } from './records.js'
import type { Violations } from './violations.js'

/**
 * Checks that merges lose nothing, and that each key always has exactly one owner:
 *
 * - A range absorbs only a neighbour that has retired for this very seal, and at a higher version.
 * - No range is retired for a seal that was given up.
 * - The merged span has no row, and no record that a read at the new GC threshold could see.
 */
export class MergeChecker {
  readonly #violations: Violations
  readonly #records: RecordsModel
  readonly #seals = new Map<RangeId, Seal>()
  /** Each retired range, as of the entry that retired it. */
  readonly #retired = new Map<RangeId, RangeMetadata>()
  readonly #abandoned = new Set<string>()
  /** The number of completed merges. */
  count = 0

  constructor(violations: Violations, records: RecordsModel) {
    this.#violations = violations
    this.#records = records
  }

  /** Checks an entry that was applied for the first time. Returns the range that it has absorbed, or null. */
  onApplied(after: RangeMetadata, hasAbsorbed: boolean): RangeId | null {
    const { range } = after.descriptor
    const { seal, retiredFor } = mergeStateOf(after)
    const before = this.#seals.get(range)
    if (seal === null) this.#seals.delete(range)
    else this.#seals.set(range, seal)
    if (retiredFor !== null && !this.#retired.has(range)) {
      this.#retired.set(range, after)
      this.#checkNotStranded(range)
    }
    if (hasAbsorbed) this.count++
    if (before === undefined || before.version === seal?.version) return null
    if (hasAbsorbed) {
      this.#checkAbsorb(after, before)
      return before.right
    }
    this.#abandoned.add(`${before.right} ${before.version}`)
    this.#checkNotStranded(before.right)
    return null
  }

  #retiredFor(range: RangeId): Version | null {
    const retired = this.#retired.get(range)
    return retired === undefined ? null : mergeStateOf(retired).retiredFor
  }

  #checkNotStranded(range: RangeId): void {
    this.#violations.require(
      !this.#abandoned.has(`${range} ${this.#retiredFor(range)}`),
      () => `range ${range} has retired for a merge that its neighbour has given up`,
    )
  }

  #checkAbsorb({ descriptor: { range, span }, clock, gcThreshold }: RangeMetadata, { right, version }: Seal): void {
    const require = (holds: boolean, problem: string) =>
      this.#violations.require(holds, () => `range ${range} absorbs range ${right} ${problem}`)
    if (!require(this.#retiredFor(right) === version, 'although that has not retired for its seal')) return
    require(clock > this.#retired.get(right)!.clock, 'at a version that the latter has served')
    require(this.#records.visible(span, LAST_VERSION).size === 0, 'although they have rows')
    const hasHistory = this.#records.history.some(
      ({ record }) => record.version >= gcThreshold && contains(span, record.key),
    )
    require(!hasHistory, 'although they have records above the GC threshold')
  }
}

/** Describes a merged replica that stores keys under the same storage id as another one, or returns null. */
export function findSharedKeys(replicas: readonly Pick<Replica, 'range' | 'storages' | 'descriptor'>[]): string | null {
  const hasMerged = ({ descriptor }: { descriptor: Descriptor }) => descriptor.lastMerge !== undefined
  for (const { range, storages } of replicas.filter(hasMerged)) {
    const [own] = storages
    const other = replicas.find(
      (each) =>
        each.range !== range &&
        each.storages.some(({ storage, span }) => storage === own!.storage && overlaps(span, own!.span)),
    )
    if (other !== undefined) return `ranges ${range} and ${other.range} share keys of storage id ${own!.storage}`
  }
  return null
}
