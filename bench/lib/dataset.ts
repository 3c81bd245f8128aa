import { createHash } from 'node:crypto'
import { parseSize } from '../../cli/input/size.js'
import type { Build } from '../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { forEachConcurrently } from './load.js'

export const MiB = 1024 * 1024
const VALUE_BYTES = 1024
export const ROWS_PER_BATCH = 16

/**
 * A data set of incompressible 1 KiB rows. Puts rewrite a row with the same value, so an export of the data never
 * changes.
 */
export class Dataset {
  readonly count: number
  /** The newest version observed for each row. */
  readonly #versions: Float64Array

  constructor(mib: number) {
    this.count = (mib * MiB) / VALUE_BYTES
    this.#versions = new Float64Array(this.count)
  }

  /**
   * Returns the key at this fraction of the data. It is aligned so that splitting there does not divide a batch of
   * `fill`.
   */
  keyAt(fraction: number): string {
    return rowKey(ROWS_PER_BATCH * Math.floor((fraction * this.count) / ROWS_PER_BATCH))
  }

  splitKeys(ranges: number): string[] {
    return Array.from({ length: ranges - 1 }, (_, index) => this.keyAt((index + 1) / ranges))
  }

  fill(db: Holdfast): Promise<void> {
    return forEachConcurrently(this.count / ROWS_PER_BATCH, (batch) => {
      const rows = Array.from({ length: ROWS_PER_BATCH }, (_, index) => batch * ROWS_PER_BATCH + index)
      return db.batch(rows.map((row) => ({ put: rowKey(row), value: rowValue(row) })))
    })
  }

  /** Puts or gets a random row. Throws if the result is older than a version that was already observed. */
  async randomRequest(db: Holdfast): Promise<void> {
    const row = Math.floor(Math.random() * this.count)
    const minVersion = this.#versions[row]!
    const result = await (Math.random() < 0.5 ? db.put(rowKey(row), rowValue(row)) : db.getEntry(rowKey(row)))
    if (result === undefined || result.version < minVersion)
      throw new Error(`${rowKey(row)} is missing or older than the acknowledged version ${minVersion}`)
    this.#versions[row] = Math.max(this.#versions[row]!, result.version)
  }
}

interface LoadedClusterOptions {
  readonly rows: Dataset
  readonly ranges: number
  /** The cluster's snapshot rate, such as 8MiB, or an empty string for the default. */
  readonly snapshotRate: string
  readonly build: Build
  /** Additional flags of `holdfast start`. */
  readonly flags: readonly string[]
}

/** Starts a three-node cluster with `ranges` data ranges, and writes the data set to it. */
export async function startLoadedCluster(scope: Scope, options: LoadedClusterOptions) {
  const { rows, ranges, snapshotRate, build, flags } = options
  const onCreated = (created: ProcessCluster) => scope.defer('processes', () => created.stop())
  const cluster = await ProcessCluster.start({ splitAt: rows.splitKeys(ranges), build, flags, onCreated })
  const db = await cluster.connect({ timeout: 60_000 })
  scope.defer('client', () => db.close())
  if (snapshotRate !== '') await db.cluster.configure({ snapshotBytesPerSecond: parseSize(snapshotRate) })
  await rows.fill(db)
  return { cluster, db }
}

export function rowKey(row: number): string {
  return `row ${String(row).padStart(9, '0')}`
}

export function rowValue(row: number): Uint8Array {
  return createHash('shake128', { outputLength: VALUE_BYTES }).update(String(row)).digest()
}
