import { isDeepStrictEqual } from 'node:util'
import type { App } from '../../../../src/app/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { isExpected, isRunning } from '../callers.js'
import type { World } from '../world.js'
import { expectedRows, type Query, type Row } from './expected-rows.js'
import { type ItemCommit, type Snapshot, snapshotsOf } from './history.js'
import { type Index, indexHandle, type Release, randomValues } from './model.js'
import type { Writers } from './writers.js'

/** Larger than any index, because an item has at most three entries. */
const WHOLE_INDEX = 100
const READS_IN_FLIGHT_MAX = 4

type Request = { readonly index: Index; readonly query: Query } & (
  | { readonly kind: 'count' }
  | { readonly kind: 'page'; readonly limit: number; readonly after: Row | undefined }
)
type Result = number | { readonly rows: readonly Row[]; readonly cursor: string | null }

interface Read {
  readonly request: Request
  readonly result: Result
  /** How many commands had been acknowledged when the read began. */
  readonly acknowledged: number
  /** The last command that had been called when it ended. */
  readonly lastToken: number
  readonly endedMs: number
}

/**
 * Reads pages and counts of indexes. Each result must be that of the model for one snapshot of all items, which has every
 * command that was acknowledged before the read began.
 */
export class Readers {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #writers: Writers
  readonly #reads: Read[] = []
  readonly #inFlight = new Set<{ readonly process: SimHost['process'] }>()

  constructor(world: World, writers: Writers) {
    this.#world = world
    this.#random = world.cluster.random.fork('readers')
    this.#writers = writers
  }

  /** Starts a random read from a random process, unless many are waiting. */
  maybeRead(release: Release): void {
    const world = this.#world
    const waiting = [...this.#inFlight].filter(({ process }) => process.isAlive && !process.isPaused)
    if (world.isHealed || release.indexes.length === 0 || waiting.length >= READS_IN_FLIGHT_MAX) return
    const app = this.#random.pick(world.hosts.all.filter(isRunning))
    const read = { process: app.process }
    this.#inFlight.add(read)
    const reading = this.#readRandomly(app, this.#random.pick(release.indexes))
    world.spawn(reading.catch((error) => this.#onError(error)).finally(() => this.#inFlight.delete(read)))
  }

  async readAll(app: App, index: Index): Promise<void> {
    const request = { kind: 'page', index, query: {}, limit: WHOLE_INDEX, after: undefined } as const
    await this.#record(request, () => indexHandle(app, index).scanPage({ limit: WHOLE_INDEX }))
  }

  *audit(history: readonly ItemCommit[]): Generator<string> {
    const versions = new Map(history.map(({ token, version }) => [token, version]))
    const acknowledgedVersions = this.#writers.acknowledged.map((token) => versions.get(token)!)
    for (const { request, result, acknowledged, lastToken, endedMs } of this.#reads) {
      const versionMin = Math.max(0, ...acknowledgedVersions.slice(0, acknowledged))
      // The clocks of ranges differ, so a command that was called after the read can still get a lower version.
      const snapshots = snapshotsOf(history.filter(({ token }) => token !== null && token <= lastToken))
      const allowed = snapshots.filter(({ version }) => version >= versionMin)
      if (allowed.some((snapshot) => matches(request, result, snapshot))) continue
      const verdict = snapshots.some((each) => matches(request, result, each)) ? 'is outdated' : 'was never right'
      const expected = expectedRows(allowed[0]!.items, request.index, request.query)
      yield [`at ${endedMs} ms, the result of a read ${verdict}`, request, result, { expected }].map(format).join('\n')
    }
  }

  async #readRandomly(app: SimHost, index: Index): Promise<void> {
    const random = this.#random
    const handle = indexHandle(app, index)
    const values = randomValues(random, index)
    const bounds = random.pick<Query>([{}, {}, { prefix: values.slice(0, 1) }, { start: values }, { end: values }])
    if (random.chance(0.15)) {
      await this.#record({ kind: 'count', index, query: bounds }, () => handle.count(bounds))
      return
    }
    const query = { ...bounds, reverse: random.chance(0.3) }
    const limit = random.pick([4, WHOLE_INDEX, WHOLE_INDEX])
    let page: Exclude<Result, number> = { rows: [], cursor: null }
    do {
      const { rows, cursor } = page
      const request = { kind: 'page', index, query, limit, after: rows.at(-1) } as const
      page = await this.#record(request, () => handle.scanPage({ ...query, limit, cursor }))
      if (cursor !== null) this.#world.count('index pages continued')
      if (page.cursor !== null) await this.#world.sleep(random.between(0, 300))
    } while (page.cursor !== null && !this.#world.isHealed && isRunning(app))
  }

  async #record<T extends Result>(request: Request, read: () => Promise<T>): Promise<T> {
    const acknowledged = this.#writers.acknowledged.length
    const result = await read()
    const { lastToken } = this.#writers
    this.#reads.push({ request, result, acknowledged, lastToken, endedMs: Math.round(this.#world.cluster.nowMs) })
    this.#world.count(`index ${request.kind}s`)
    return result
  }

  #onError(error: Error & { readonly code?: string }): void {
    if (error.code === 'FAILED_PRECONDITION' && /is not ready/.test(error.message))
      this.#world.count('indexes not ready')
    else if (error.code === 'NOT_FOUND') this.#world.count('indexes not found')
    // The reader's own process may be shutting down for a deploy.
    else if (error.message !== 'the app is closed' && !isExpected(error)) throw error
  }
}

function matches(request: Request, result: Result, { items }: Snapshot): boolean {
  const { index, query } = request
  if (request.kind === 'count') return result === expectedRows(items, index, query)?.length
  const rows = expectedRows(items, index, query, request.after)
  if (rows === null || typeof result === 'number') return false
  const isLast = rows.length <= request.limit
  return isLast === (result.cursor === null) && isDeepStrictEqual(result.rows, rows.slice(0, request.limit))
}

function format(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}
