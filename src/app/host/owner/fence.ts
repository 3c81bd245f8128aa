import { HoldfastError } from '../../../common/base/errors.js'
import type { BatchOperation, Entry } from '../../../client/types.js'
import { type GroupKey, type Head, keys, type RowWrite } from '../../entity/rows.js'
import { Summary } from '../../entity/summary.js'
import { encode } from '../../entity/values.js'
import type { AppPorts } from '../ports.js'
import { growingDeadline, persist } from '../timing.js'

/** Another claim owns the group, or one with a higher shape did. */
export class Fenced extends Error {
  override readonly name = 'Fenced'
  readonly head: Head | undefined

  constructor(head: Head | undefined) {
    super(`the group was claimed by ${head?.by ?? 'another host'}`)
    this.head = head
  }
}

/** The last commits of the previous owner may come between the read of the head and its write. */
const CLAIM_TRIES_MAX = 5

/**
 * One claim of a group. Every batch checks the version of the group's head and rewrites it. So once a claim is
 * acknowledged no batch of an earlier one is applied, however long its process was paused: what the owner then reads
 * and keeps in memory is the truth, until one of its own batches is refused.
 */
export class Fence {
  readonly by: string
  /** The claim has ended: calls to the store are no longer repeated. */
  isOver = false
  /** As of the last batch that was sent. */
  summary: Summary
  readonly #ports: AppPorts
  readonly #group: GroupKey
  readonly #shape: number
  readonly #isWanted = () => !this.isOver
  #n = 0
  #version = 0

  /** `by` is never used for another claim. */
  constructor(ports: AppPorts, group: GroupKey, { by, shape }: Pick<Head, 'by' | 'shape'>) {
    this.summary = new Summary(group)
    this.#ports = ports
    this.#group = group
    this.by = by
    this.#shape = shape
  }

  /** @throws Fenced */
  async claim(): Promise<void> {
    let found = await this.readHead()
    for (let tries = 0; tries < CLAIM_TRIES_MAX && !this.isOver; tries++) {
      if (found !== undefined && found.value.shape > this.#shape) break
      this.#n = found?.value.n ?? 0
      this.#version = found?.version ?? 0
      this.summary = new Summary(this.#group, found?.value)
      const other = await this.#tryCommit([])
      if (other === null) return
      found = other
    }
    throw new Fenced(found?.value)
  }

  /**
   * Writes the rows, each key at most once. One call at a time.
   * @throws Fenced. The rows may have been written before the other claim.
   */
  async commit(rows: readonly RowWrite[]): Promise<void> {
    const other = await this.#tryCommit(rows)
    if (other !== null) throw new Fenced(other?.value)
  }

  readHead(): Promise<Entry<Head> | undefined> {
    return persist(this.#ports, this.#isWanted, (tries) => {
      return this.#ports.db.getEntry<Head>(keys.head(this.#group), growingDeadline(tries))
    })
  }

  /** Returns null, or the head that was in the way. */
  async #tryCommit(rows: readonly RowWrite[]): Promise<Entry<Head> | undefined | null> {
    const { db } = this.#ports
    const head: Head = { by: this.by, n: ++this.#n, shape: this.#shape, ...this.summary.stored }
    const headKey = keys.head(this.#group)
    const operations: BatchOperation[] = [
      { check: headKey, ifVersion: this.#version },
      operationOf({ key: headKey, value: encode(head) }),
      ...rows.map(operationOf),
    ]
    try {
      // Repeated word for word: any copy may be the one that is applied, and the check lets only one through.
      const written = await persist(this.#ports, this.#isWanted, (tries) =>
        db.batch(operations, growingDeadline(tries)),
      )
      this.#version = written.version
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
      const found = await this.readHead()
      if (found?.value.by !== head.by || found.value.n !== head.n) return found
      this.#version = found.version
    }
    return null
  }
}

export function operationOf({ key, value }: RowWrite): BatchOperation {
  return value === null ? { delete: key } : { put: key, value, codec: 'msgpack', raw: true }
}
