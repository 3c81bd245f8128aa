import { setTimeout as sleep } from 'node:timers/promises'
import { type Backoff, noBackoff } from '../../../common/base/overload.js'
import type { ScrubStatus } from '../types.js'
import type { LiveTable, ManifestTail } from './manifest.js'
import { TableFile } from './table-file.js'
import { walkTable } from './verify-table.js'

const TICK_MS = 1_000
const TABLES_PER_TICK = 4
const BYTES_PER_SECOND = 8 * 1024 * 1024
const AGAIN_AFTER_MS = 6 * 60 * 60 * 1_000

/**
 * Checks each table once soon after it appears, and then every six hours. That takes the event loop, so it pauses after
 * each piece of a file: at most four tables and 8 MiB per second, evenly. A damaged table is reported once: its file never
 * changes, and data fetched again since then is in other tables.
 */
export class Scrub {
  readonly #directory: string
  readonly #onCorruptTable: (table: number, what: string) => void
  readonly #backoff: Backoff
  readonly #sleep: (ms: number) => Promise<void>
  /**
   * For each table, when it was last checked, in milliseconds of the monotonic clock. Tables that were never checked
   * come first.
   */
  readonly #walkedAt = new Map<number, number>()
  readonly #manifest: ManifestTail
  #tables: ReadonlyMap<number, LiveTable> = new Map()
  readonly #damagedTables = new Set<number>()
  #timer: NodeJS.Timeout | null = null
  #running: Promise<void> = Promise.resolve()
  #closed = false

  constructor(parts: {
    directory: string
    manifest: ManifestTail
    walked: readonly number[]
    onCorruptTable: (table: number, what: string) => void
    backoff?: Backoff
    /** For tests. */
    sleep?: (ms: number) => Promise<void>
  }) {
    this.#directory = parts.directory
    this.#manifest = parts.manifest
    this.#onCorruptTable = parts.onCorruptTable
    this.#backoff = parts.backoff ?? noBackoff
    this.#sleep = parts.sleep ?? sleep
    for (const number of parts.walked) this.#walkedAt.set(number, performance.now())
  }

  get status(): ScrubStatus {
    const tables = [...this.#tables.values()]
    const uncheckedTables = tables.filter(({ number }) => !this.#walkedAt.has(number)).length
    return { tables: tables.length, uncheckedTables, corruptTables: this.#damagedTables.size }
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

  /** If the files can't be read now, as while a MANIFEST is being replaced, the next tick tries again. */
  async tick(): Promise<void> {
    try {
      await this.#look()
      for (const number of this.#due()) await this.#walk(number)
    } catch {
      this.#tables = new Map()
    }
  }

  async #look(): Promise<void> {
    this.#tables = await this.#manifest.tables()
    for (const number of this.#walkedAt.keys()) if (!this.#tables.has(number)) this.#walkedAt.delete(number)
  }

  #due(): number[] {
    const again = performance.now() - AGAIN_AFTER_MS
    const due = [...this.#tables.values()]
      .map(({ number }) => ({ number, at: this.#walkedAt.get(number) ?? Number.NEGATIVE_INFINITY }))
      .filter(({ number, at }) => at < again && !this.#damagedTables.has(number))
    return due
      .sort((a, b) => a.at - b.at || b.number - a.number)
      .slice(0, TABLES_PER_TICK)
      .map(({ number }) => number)
  }

  async #walk(number: number): Promise<void> {
    const table = this.#tables.get(number)
    if (table === undefined || this.#closed) return
    this.#walkedAt.set(number, performance.now())
    const file = await TableFile.open(this.#directory, table, (bytes) => this.#pause(bytes))
    // Null: the table was compacted meanwhile.
    const what = file === null ? null : await walkTable(table, file).finally(() => file.close())
    if (what === null || this.#closed) return
    this.#damagedTables.add(number)
    this.#onCorruptTable(number, what)
  }

  async #pause(bytes: number): Promise<void> {
    if (!this.#closed) await this.#sleep(Math.max((1_000 * bytes) / BYTES_PER_SECOND, this.#backoff.pauseMs))
  }
}
