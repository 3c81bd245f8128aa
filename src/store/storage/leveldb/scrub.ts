import { setTimeout as sleep } from 'node:timers/promises'
import { type Backoff, noBackoff } from '../../../common/base/overload.js'
import { type Logger, silentLogger } from '../../../common/base/ports.js'
import type { ScrubStatus } from '../types.js'
import type { LiveTable, ManifestTail } from './manifest.js'
import { TableFile } from './table-file.js'
import { verifyTable } from './verify-table.js'

const TICK_MS = 1_000
const TABLES_PER_TICK = 4
const BYTES_PER_SECOND = 8 * 1024 * 1024
const RECHECK_AFTER_MS = 6 * 60 * 60 * 1_000
/** A single failure is normal while the MANIFEST is being written. */
const FAILURES_REPORTED_AT = 3

type Tables = ReadonlyMap<number, Pick<LiveTable, 'number' | 'bytes'>>

/** Parses LevelDB's property `leveldb.sstables`, which lists the live tables from memory. */
export function parseTableListing(listing: string): Tables {
  const lines = [...listing.matchAll(/^ (\d+):(\d+)\[/gm)]
  return new Map(lines.map(([, number, bytes]) => [Number(number), { number: Number(number), bytes: Number(bytes) }]))
}

/**
 * Verifies the checksums of LevelDB's tables in the background: each table soon after it appears, and then every six
 * hours. The work runs on the event loop, so it pauses after each chunk and is limited to four tables and 8 MiB per
 * second. A corrupt table is reported only once, because table files never change.
 */
export class Scrub {
  readonly #directory: string
  readonly #onCorruptTable: (table: number, problem: string) => void
  readonly #backoff: Backoff
  readonly #sleep: (ms: number) => Promise<void>
  /**
   * When each table was last verified, in milliseconds on the monotonic clock. Tables without an entry are verified
   * first.
   */
  readonly #verifiedAt = new Map<number, number>()
  readonly #manifest: ManifestTail
  #manifestReadAt = performance.now()
  readonly #tablesInMemory: () => Tables
  readonly #logger: Logger
  /** The number of consecutive ticks that have failed. */
  #failures = 0
  #tables: Tables = new Map()
  readonly #corruptTables = new Set<number>()
  /** Tables whose last read failed, in the order in which they are retried. */
  readonly #unreadableTables = new Set<number>()
  #timer: NodeJS.Timeout | null = null
  #running: Promise<void> = Promise.resolve()
  #closed = false

  constructor(deps: {
    directory: string
    manifest: ManifestTail
    verifiedTables: readonly number[]
    onCorruptTable: (table: number, problem: string) => void
    backoff?: Backoff
    /** Lists the live tables without the MANIFEST. Default: those that it listed last. */
    tablesInMemory?: () => Tables
    logger?: Logger | undefined
    /** For tests. */
    sleep?: (ms: number) => Promise<void>
  }) {
    this.#directory = deps.directory
    this.#manifest = deps.manifest
    this.#tablesInMemory = deps.tablesInMemory ?? (() => this.#tables)
    this.#logger = deps.logger ?? silentLogger
    this.#onCorruptTable = deps.onCorruptTable
    this.#backoff = deps.backoff ?? noBackoff
    this.#sleep = deps.sleep ?? sleep
    for (const number of deps.verifiedTables) this.#verifiedAt.set(number, performance.now())
  }

  get status(): ScrubStatus {
    const tables = [...this.#tables.values()]
    const uncheckedTables = tables.filter(({ number }) => !this.#verifiedAt.has(number)).length
    return {
      tables: tables.length,
      uncheckedTables,
      corruptTables: this.#corruptTables.size,
      isFailing: this.#failures >= FAILURES_REPORTED_AT,
    }
  }

  start(delayMs = TICK_MS): void {
    this.#timer = setTimeout(() => {
      const nextMs = performance.now() + TICK_MS
      this.#running = this.tick().finally(() => {
        if (!this.#closed) this.start(Math.max(0, nextMs - performance.now()))
      })
    }, delayMs)
    this.#timer.unref()
  }

  async stop(): Promise<void> {
    this.#closed = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    await this.#running
  }

  /** Verifies the next few tables that are due. A file that cannot be read is retried, and does not stop the others. */
  async tick(): Promise<void> {
    const errors: Error[] = []
    const onError = (error: Error) => void errors.push(error)
    await this.#refreshTables(onError).catch(onError)
    for (const number of this.#due()) {
      this.#unreadableTables.delete(number)
      await this.#verify(number).catch((error: Error) => {
        this.#unreadableTables.add(number)
        onError(error)
      })
    }
    this.#failures = errors.length === 0 ? 0 : this.#failures + 1
    if (this.#failures !== FAILURES_REPORTED_AT) return
    const advice = 'Its data may not survive a restart, so take a backup first unless other nodes have replicas'
    this.#logger.log('error', `the state database cannot be verified: ${errors[0]!.message}. ${advice}`)
  }

  async #refreshTables(onError: (error: Error) => void): Promise<void> {
    this.#tables = await this.#readManifest().catch((error: Error) => {
      onError(error)
      return this.#tablesInMemory()
    })
    for (const number of this.#verifiedAt.keys()) if (!this.#tables.has(number)) this.#verifiedAt.delete(number)
    for (const number of this.#unreadableTables) if (!this.#tables.has(number)) this.#unreadableTables.delete(number)
  }

  async #readManifest(): Promise<Tables> {
    if (performance.now() - this.#manifestReadAt > RECHECK_AFTER_MS) {
      this.#manifestReadAt = performance.now()
      this.#manifest.rewind()
    }
    const tables = await this.#manifest.tables()
    if (this.#manifest.tailProblem !== null) throw new Error(this.#manifest.tailProblem)
    return tables
  }

  /**
   * Picks the tables for this tick: unverified ones first (newest first), then those verified longest ago. Unreadable
   * tables take turns in a single slot, so that they cannot starve the others.
   */
  #due(): number[] {
    const cutoffMs = performance.now() - RECHECK_AFTER_MS
    const due = [...this.#tables.values()]
      .map(({ number }) => ({ number, at: this.#verifiedAt.get(number) ?? Number.NEGATIVE_INFINITY }))
      .filter(
        ({ number, at }) => at < cutoffMs && !this.#corruptTables.has(number) && !this.#unreadableTables.has(number),
      )
      .sort((a, b) => a.at - b.at || b.number - a.number)
      .map(({ number }) => number)
    return [...this.#unreadableTables].slice(0, 1).concat(due).slice(0, TABLES_PER_TICK)
  }

  async #verify(number: number): Promise<void> {
    const table = this.#tables.get(number)
    if (table === undefined || this.#closed) return
    const file = await TableFile.open(this.#directory, table, (bytes) => this.#pause(bytes))
    // A missing file was compacted away in the meantime.
    const problem = file === null ? null : await verifyTable(table, file).finally(() => file.close())
    this.#verifiedAt.set(number, performance.now())
    if (problem === null || this.#closed) return
    this.#corruptTables.add(number)
    this.#onCorruptTable(number, problem)
  }

  async #pause(bytes: number): Promise<void> {
    if (!this.#closed) await this.#sleep(Math.max((1_000 * bytes) / BYTES_PER_SECOND, this.#backoff.pauseMs))
  }
}
