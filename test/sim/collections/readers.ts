/** Reads and watches collections, and later finds for each result a state of the oracle that explains it. */
import { isDeepStrictEqual } from 'node:util'
import { specOf } from '../../../src/app/model/entity/collections/as-index.js'
import { signatureOf } from '../../../src/app/model/entity/indexes/definition.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { isExpected, isRunning } from '../entities/callers.js'
import type { World } from '../entities/world.js'
import type { Callers, Interval } from './callers.js'
import { BOX, type Release } from './model.js'
import { type BoxState, isOverdue, type Oracle } from './oracle.js'
import { COLLECTIONS, type CollectionName, KEYS, type Row } from './programs.js'

/** A page holds all items or leases, but only some of the lines. */
const LIMIT = KEYS

export interface Query {
  readonly id: string
  readonly of: CollectionName
  readonly reverse: boolean
}

interface Result extends Query {
  /** A page, or a count. */
  readonly value: readonly Row[] | number
}

type Read = Result & Interval

export class Readers {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #callers: Callers
  readonly #release: Release
  readonly #reads: Read[] = []
  /** The values of each watch, up to its first error. */
  readonly #watches: Result[][] = []
  /** The last value of each watcher. */
  readonly #shown = new Map<Query, Result | null>()

  constructor(world: World, callers: Callers, release: Release) {
    this.#world = world
    this.#random = world.cluster.random.fork('readers')
    this.#callers = callers
    this.#release = release
  }

  randomQuery(id: string): Query {
    return { id, of: this.#random.pick(COLLECTIONS), reverse: this.#random.chance(0.6) }
  }

  maybeRead(id: string): void {
    const random = this.#random
    if (random.chance(0.4)) return
    const query = this.randomQuery(id)
    const app = random.pick(this.#world.hosts.all.filter(isRunning))
    // A count does not say which rows have expired.
    this.#world.spawn(this.read(app, query, query.of !== 'leases' && random.chance(0.2) ? 'count' : 'page'))
  }

  /** Returns null if the read has failed. */
  async read(app: SimHost, query: Query, kind: 'page' | 'count'): Promise<Result['value'] | null> {
    const { id, of, reverse } = query
    const index = app.index(this.#release.Box, this.#release.collections[of])
    const begun = this.#callers.tick()
    try {
      const page = () => index.scanPage({ prefix: [id], reverse, limit: LIMIT })
      const value = kind === 'count' ? await index.count({ prefix: [id] }) : (await page()).rows
      this.#reads.push({ ...query, value, begun, ended: this.#callers.tick() })
      this.#world.count(`${kind}s`)
      return value
    } catch (error) {
      // The fleet may stop a host between two attempts of its read.
      if (!isExpected(error) && !/the app is closed/.test(String(error))) throw error
      return null
    }
  }

  /** Watches a list until the signal aborts, and starts again after each error. */
  async watch(app: SimHost, query: Query, signal: AbortSignal): Promise<void> {
    const view = listViewOf(this.#release, query)
    this.#shown.set(query, null)
    while (!signal.aborted) {
      const results: Result[] = []
      this.#watches.push(results)
      try {
        let shown: unknown
        const target = { type: BOX, id: query.id, view, isLive: false, isList: true } as const
        for await (const change of app.viewPoller.watch({ ...target, caller: null, signal })) {
          for (const { value } of change.valuesAfter(shown)) {
            shown = value
            results.push({ ...query, value: (value as { rows: Row[] }).rows })
            this.#shown.set(query, results.at(-1)!)
            this.#world.count('watched values')
          }
        }
      } catch (error) {
        if (!isExpected(error)) throw error
      }
      await this.#world.sleep(200)
    }
  }

  *audit(oracle: Oracle): Generator<string> {
    for (const [id, reads] of Map.groupBy(this.#reads, (read) => read.id))
      yield* this.#auditReads(id, reads, oracle.states.get(id)!)
    for (const results of this.#watches) {
      let at = 0
      for (const result of results) {
        const from = at
        at = oracle.states.get(result.id)!.findIndex((state, index) => index >= from && explains(state, result))
        if (at < 0) yield `a watch has shown ${JSON.stringify(result)}, which is wrong or older than its last value`
      }
    }
    for (const [query, result] of this.#shown) {
      if (result === null || !explains(oracle.states.get(query.id)!.at(-1)!, result))
        yield `the watch of ${JSON.stringify(query)} has not caught up, and shows ${JSON.stringify(result?.value)}`
    }
  }

  /** Reads must be linearizable. Each is given the earliest state that fits, which leaves the most room for later ones. */
  *#auditReads(id: string, reads: readonly Read[], states: readonly BoxState[]): Generator<string> {
    const writes = states.map((state) =>
      this.#callers.intervalOf(id, state, states.find(({ restored }) => restored === state.restored) === state),
    )
    const placed: { readonly read: Read; readonly at: number }[] = []
    for (const read of reads.toSorted((a, b) => a.begun - b.begun)) {
      const earlier = placed.filter((each) => each.read.ended < read.begun)
      const acknowledged = writes.findLastIndex(({ ended }) => ended < read.begun)
      const from = Math.max(0, acknowledged, ...earlier.map((each) => each.at))
      const at = states.findIndex((state, index) => index >= from && explains(state, read))
      const describe = () => `the read ${JSON.stringify(read)}, which began after commit ${states[from]!.revision},`
      if (at < 0 || writes.slice(0, at + 1).some(({ begun }) => begun > read.ended))
        return yield `${describe()} matches no state of its time`
      const rows = typeof read.value === 'number' ? [] : read.value
      const { timeMs } = states[Math.max(0, acknowledged)]!
      if (rows.some((row) => isOverdue(row, timeMs))) yield `${describe()} has a row that had expired at ${timeMs}`
      for (const { read: other, at: otherAt } of earlier) {
        if (rows.some((row) => hasMissed(other, states[otherAt]!, row)))
          yield `${describe()} has a row that an earlier read has missed`
      }
      placed.push({ read, at })
    }
  }
}

function listViewOf({ collections }: Release, { id, of, reverse }: Query): readonly [string, ...unknown[]] {
  return [of, signatureOf(specOf(collections[of])), { prefix: [id], reverse, limit: LIMIT }]
}

/** A row may be missing once the time of the box has reached its deadline, and not before. */
function explains({ contents, timeMs }: BoxState, { of, reverse, value }: Result): boolean {
  if (typeof value === 'number') return contents[of].size === value
  const rows = [...contents[of]]
    .sort(([a], [b]) => (reverse ? b - a : a - b))
    .map(([, row]) => row)
    .filter((row) => !isOverdue(row, timeMs) || includes(value, row))
  return isDeepStrictEqual(rows.slice(0, LIMIT), value)
}

function hasMissed({ of, value }: Read, { contents }: BoxState, row: Row): boolean {
  return of === 'leases' && includes([...contents.leases.values()], row) && !includes(value as Row[], row)
}

function includes(rows: readonly Row[], row: Row): boolean {
  return rows.some((each) => isDeepStrictEqual(each, row))
}
