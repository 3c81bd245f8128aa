/**
 * An app can store any number of rows where a page expects a few, and a row of 1 MiB can decode to 64 MiB. So the console
 * bounds what one page reads, whichever kind of row that is (decision 0232). It also bounds how long a read may take.
 */
import type { ClientCore } from '../../client/core.js'
import { decodeOrBytes } from '../../client/data/entries.js'
import { HoldfastClient } from '../../client/holdfast.js'
import type { Holdfast } from '../../client/types.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import { estimateMemoryBytes } from '../../common/base/memory-size.js'
import type { Row } from '../../common/protocol/rows.js'
import { ANSWER_WAIT_MS, unlessUnanswered } from './outage.js'

const BUDGET_MIB = 256
/** A read takes memory while it is pending, even if it finds nothing. */
const GET_BYTES_PER_KEY = 512
const SCAN_BYTES = 4_096
/** Ends a read that its page has given up on. Its own error would say less. */
const READ_TIMEOUT_MS = 2 * ANSWER_WAIT_MS
const WAIT_AFTER_FAILURE_MS = 500

/**
 * Returns a client on the same connections, whose gets and scans fail with `TOO_LARGE` once they have used one budget, and
 * with `UNAVAILABLE` during an outage.
 */
export function withReadBudget(db: Holdfast): Holdfast {
  const core = HoldfastClient.coreOf(db)!
  const budget = new Budget()
  const budgeted = withMethods<ClientCore>(core, {
    async get(keys, call) {
      for (const key of keys) budget.charge(key, GET_BYTES_PER_KEY)
      const hold = (bytes: number) => budget.charge(keys[0]!, bytes)
      const rows = await budget.wait(core.get(keys, { ...call, hold, timeout: READ_TIMEOUT_MS }))
      for (const row of rows) if (row !== null) budget.chargeRow(row)
      return rows
    },
    scanner(request, call) {
      budget.charge(request.start, SCAN_BYTES)
      const scanner = core.scanner(request, { ...call, timeout: READ_TIMEOUT_MS })
      return withMethods(scanner, {
        async next(limit) {
          const page = await budget.wait(scanner.next(limit))
          for (const row of page?.rows ?? []) budget.chargeRow(row)
          return page
        },
      })
    },
  })
  return Object.assign(new HoldfastClient(budgeted, 'msgpack'), { auth: db.auth, cluster: db.cluster })
}

class Budget {
  #remainingBytes = BUDGET_MIB * 2 ** 20
  #waitMs = ANSWER_WAIT_MS

  /** Some pages go on after a read has failed, and would otherwise wait as long for each of the next. */
  async wait<T>(read: Promise<T>): Promise<T> {
    try {
      return await unlessUnanswered(read, this.#waitMs)
    } catch (error) {
      if (error instanceof HoldfastError && error.code === 'UNAVAILABLE') this.#waitMs = WAIT_AFTER_FAILURE_MS
      throw error
    }
  }

  chargeRow({ key, codec, value }: Row): void {
    // This comes first, so that no row is decoded once the budget is used up.
    this.charge(key, key.length)
    if (value.length === 0) return
    // The readers of logs decode MessagePack whatever a row's codec says.
    const sizes = [...new Set([codec, 'msgpack'] as const)].map((each) =>
      estimateMemoryBytes(decodeOrBytes({ codec: each, value }).value, this.#remainingBytes),
    )
    this.charge(key, Math.max(...sizes))
  }

  charge(key: Key, bytes: number): void {
    this.#remainingBytes -= bytes
    if (this.#remainingBytes >= 0) return
    const problem = `the rows for this page take more than ${BUDGET_MIB} MiB of memory`
    throw new HoldfastError('TOO_LARGE', `${problem}; it stopped at the key ${formatKey(key)}`)
  }
}

/** Replaces some methods of an object. The others are bound to the original, which has the private fields. */
function withMethods<T extends object>(original: T, methods: Partial<T>): T {
  return new Proxy(original, {
    get(_, name) {
      const member = Reflect.get(Object.hasOwn(methods, name) ? methods : original, name)
      return typeof member === 'function' ? member.bind(original) : member
    },
  })
}
