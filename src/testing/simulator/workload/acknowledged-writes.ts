import type { CoreWriteResult } from '../../../client/core.js'
import { decodeKey } from '../../../client/data/keys.js'
import type { Key, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import type { Write } from '../../../common/protocol/writes.js'
import { isSameRecord, type RecordsModel } from '../checkers/records.js'
import type { SimNode } from '../node.js'

/**
 * Checks that acknowledged writes are not lost. A write must be in the model when it is acknowledged, and once the
 * cluster is idle, every replica's clock must have reached its version. `checkStored` then checks what each replica
 * stores up to its clock.
 */
export class AcknowledgedWrites {
  readonly #records: RecordsModel
  readonly #report: (violation: string) => void
  /** The newest acknowledged version of each key. */
  readonly #newest = new Map<Key, Version>()

  constructor(records: RecordsModel, report: (violation: string) => void) {
    this.#records = records
    this.#report = report
  }

  /** Checks an acknowledged batch. `results` has one element per delete or increment, in order. */
  onAcknowledged(writes: readonly Write[], { version, results }: CoreWriteResult): void {
    let at = 0
    for (const write of writes) {
      const { key } = write
      // Only a delete that found nothing writes nothing.
      const isWritten = write.kind === 'put' || results[at++] !== false
      if (isWritten ? !this.#isStored(write, version) : !this.#isAbsent(key, version)) {
        const what = isWritten
          ? `that its ${write.kind} of ${describeKey(key)} is written`
          : `that there was no ${describeKey(key)}`
        this.#report(`a client was told ${what} at version ${version}, but the applied entries disagree`)
      }
      if (isWritten && version > (this.#newest.get(key) ?? 0)) this.#newest.set(key, version)
    }
  }

  #isStored(write: Write, version: Version): boolean {
    const record = this.#records.at(write.key, version)
    if (record === undefined) return false
    if (write.kind === 'put') return isSameRecord(record, { ...write, version })
    return (record.value === null) === (write.kind === 'delete')
  }

  #isAbsent(key: Key, version: Version): boolean {
    const newest = this.#records.recordsOf(key).findLast((record) => record.version <= version)
    return newest === undefined || newest.value === null
  }

  /** Checks that every replica has applied all acknowledged writes. The cluster must be idle. */
  checkReplicated(nodes: readonly Pick<SimNode, 'endpoint' | 'store'>[]): void {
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
