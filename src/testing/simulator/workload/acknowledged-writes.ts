import type { CoreWriteResult } from '../../../client/core.js'
import { decodeKey } from '../../../client/data/keys.js'
import { homeWriteOf } from '../../../client/routing/write-parts.js'
import type { Key, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import { isDelete, type Write } from '../../../common/protocol/writes.js'
import { isSameRecord, type RecordsModel } from '../checkers/records.js'
import type { SimNode } from '../node.js'

/**
 * Checks that acknowledged writes are not lost, in three steps:
 *
 * 1. When a write is acknowledged, it must be in `RecordsModel`, the simulator's record of everything that was applied.
 *   The parts of a batch outside its home range may still be locks, and are checked in the next step.
 * 2. Once the cluster is idle, every replica's clock (the version of its last applied entry) must have reached the
 *   write's version.
 * 3. Separately, `checkStored` checks that each replica stores what the model has up to that clock.
 */
export class AcknowledgedWrites {
  readonly #records: RecordsModel
  readonly #report: (violation: string) => void
  /** The newest acknowledged version of each key. */
  readonly #newest = new Map<Key, Version>()
  readonly #deferred: (() => void)[] = []

  constructor(records: RecordsModel, report: (violation: string) => void) {
    this.#records = records
    this.#report = report
  }

  /** Checks an acknowledged batch. `results` has one element per delete or increment, in order. */
  onAcknowledged(writes: readonly Write[], { version, results }: CoreWriteResult): void {
    const home = homeWriteOf(writes)
    let index = 0
    for (const write of writes) {
      const { key } = write
      // Only a delete that found nothing writes nothing.
      const isWritten = write.kind === 'put' || results[index++] !== false
      const check = () => this.#check(write, version, isWritten)
      if (isWritten && write !== home && !this.#records.at(key, version)) this.#deferred.push(check)
      else check()
      if (isWritten && version > (this.#newest.get(key) ?? 0)) this.#newest.set(key, version)
    }
  }

  #check(write: Write, version: Version, isWritten: boolean): void {
    if (isWritten ? this.#isStored(write, version) : this.#isAbsent(write.key, version)) return
    const key = describeKey(write.key)
    const what = isWritten ? `that its ${write.kind} of ${key} is written` : `that there was no ${key}`
    this.#report(`a client was told ${what} at version ${version}, but the applied entries disagree`)
  }

  #isStored(write: Write, version: Version): boolean {
    const record = this.#records.at(write.key, version)
    if (record === undefined) return false
    const { expiresAt } = record
    if (write.kind === 'put')
      return (
        (expiresAt === undefined) === ((write.ttlMs ?? write.expiresAt) === undefined) &&
        isSameRecord(record, { ...write, version, expiresAt })
      )
    return (record.value === null) === isDelete(write)
  }

  #isAbsent(key: Key, version: Version): boolean {
    const newest = this.#records.recordsOf(key).findLast((record) => record.version <= version)
    return newest === undefined || newest.value === null
  }

  /** Checks that every replica has applied all acknowledged writes. The cluster must be idle. */
  checkReplicated(nodes: readonly Pick<SimNode, 'endpoint' | 'store'>[]): void {
    for (const check of this.#deferred.splice(0)) check()
    for (const { endpoint, store } of nodes) {
      for (const { range, descriptor, clock } of store?.replicas ?? []) {
        for (const [key, version] of this.#newest) {
          if (version <= clock || !contains(descriptor.span, key)) continue
          this.#report(
            `range ${range} on ${endpoint} is at version ${clock} and lacks ${describeKey(key)} of version ${version}, which was acknowledged`,
          )
        }
      }
    }
  }
}

function describeKey(key: Key): string {
  return JSON.stringify(decodeKey(key))
}
