import { mkdir, readdir, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { type Backoff, noBackoff } from '../../../common/base/overload.js'
import { type Logger, type Metrics, silentLogger, silentMetrics } from '../../../common/base/ports.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import { syncDirectory } from '../directories.js'
import { type LevelSizes, SMALL_LEVEL_SIZES } from '../sizing.js'
import type { OpenedStateDb } from '../types.js'
import { CorruptionFile, quarantineDirectory } from './corruption-file.js'
import { type Level, LevelDb, openLevel } from './database.js'
import { inspectDatabase } from './inspect.js'
import { MARKERS_END, markerKey, tokenKey, tokenOf } from './reserved-keys.js'
import { type LevelSyncer, realSyncer, syncLogFiles } from './sync-files.js'

/** How many bytes of tables are verified at startup. A background check (see scrub.ts) verifies the rest. */
const STARTUP_VERIFY_BYTES = 512 * 1024 * 1024

export interface OpenStateDbOptions {
  /**
   * The data directory's token from the WAL, or '' if there is none yet. A database with a different token belongs to
   * another node and counts as lost.
   */
  readonly directoryToken: string
  /**
   * The last sync marker recorded in the WAL, or 0. A database without this marker is stale and counts as lost.
   *
   * A sync marker is a numbered key that is written to LevelDB with each sync. The WAL records the number, so a
   * database without that key has lost synced data.
   */
  readonly marker: number
  /**
   * Verify every table before serving, which takes about a minute per 10 GB. Set this after an unclean shutdown.
   * LevelDB maps tables into memory, so reading a bad sector kills the process with SIGBUS. If that caused the
   * shutdown, it could happen again after every start, before the background scrub has found the table.
   */
  readonly verifyAll: boolean
  /** The lowest storage id that was never used, according to the WAL. */
  readonly nextStorage: StorageId
  /** An upper bound on the versions of all records, according to the WAL. Unbounded by default. */
  readonly newestVersion?: Version
  /** The ranges whose change logs may be needed. None by default. */
  readonly changeLogs?: readonly RangeId[]
  /**
   * Whether every replica has an intact state, so that databases moved aside earlier can be deleted. Defaults to false.
   */
  readonly isComplete?: boolean
  readonly logger?: Logger
  /** Favour write speed over freeing memory promptly, for a process that only loads data. Defaults to false. */
  readonly isBulk?: boolean
  /** Slows the scrub down in favour of foreground work. Off by default. */
  readonly backoff?: Backoff
  /** Each size defaults to that in `SMALL_LEVEL_SIZES`. */
  readonly sizes?: Partial<LevelSizes>
  readonly metrics?: Metrics
  /** For tests. */
  readonly syncer?: LevelSyncer
}

interface OpenedLevelDb extends OpenedStateDb {
  readonly db: LevelDb
}

/**
 * Verifies and opens the state database in `directory`, creating it if necessary. A database that has lost synced data
 * is moved aside (`<directory>.lost`, `.lost-2`, …) and replaced by an empty one, which `health` reports. Throws
 * LevelDB's error if opening fails for another reason, such as a lock, disk space or permissions.
 */
export async function openStateDb(directory: string, options: OpenStateDbOptions): Promise<OpenedLevelDb> {
  const opener = new StateDbOpener(directory, options)
  const found = await opener.open()
  if (typeof found !== 'string') {
    if (options.isComplete && found.health.kind === 'intact') await removeMovedDatabases(directory)
    return found
  }
  const { logger = silentLogger } = options
  const aside = await moveAside(directory)
  logger.log('error', `the state is lost, its files were moved aside to ${aside}: ${found}`)
  const fresh = await new StateDbOpener(directory, options).open()
  if (typeof fresh === 'string') throw new Error(`the newly created state database is unusable: ${fresh}`)
  return { db: fresh.db, health: { kind: 'lost', reason: found } }
}

class StateDbOpener {
  readonly #directory: string
  readonly #options: OpenStateDbOptions
  readonly #syncer: LevelSyncer
  readonly #sizes: LevelSizes

  constructor(directory: string, options: OpenStateDbOptions) {
    this.#directory = directory
    this.#options = options
    this.#syncer = options.syncer ?? realSyncer
    this.#sizes = { ...SMALL_LEVEL_SIZES, ...options.sizes }
  }

  /** Resolves to the open database, or to a string that explains why it is lost. */
  async open(): Promise<OpenedLevelDb | string> {
    const directory = this.#directory
    const { marker, verifyAll, nextStorage, newestVersion = LAST_VERSION, changeLogs = [] } = this.#options
    const extent = { highestStorage: nextStorage - 1, newestVersion, changeLogs }
    const created = await mkdir(directory, { recursive: true, mode: 0o700 })
    // Otherwise a power cut may remove the new directory with everything in it.
    if (created !== undefined) await this.#syncer.syncDirectory(dirname(directory))
    const corruptionFile = await CorruptionFile.open(directory)
    const { corruption } = corruptionFile
    const sentinelKey = marker > 0 ? markerKey(marker) : null
    const inspection = await inspectDatabase(directory, {
      sentinelKey,
      markers: sentinelKey === null ? [] : [sentinelKey],
      bytesMax: verifyAll || corruption !== null ? Number.POSITIVE_INFINITY : STARTUP_VERIFY_BYTES,
      extent,
    })
    if (inspection.lossReason !== null) return inspection.lossReason
    const remaining = await corruptionFile.reconcile(inspection.corruption, extent)
    await inspection.repair()
    let level: Level
    try {
      level = await openLevel(directory, this.#sizes)
    } catch (error) {
      const { cause } = error as Error
      if ((cause as NodeJS.ErrnoException | undefined)?.code === 'LEVEL_CORRUPTION') return (cause as Error).message
      throw error
    }
    const mismatch = await this.#checkIdentity(level)
    // A mismatched database is moved aside unless it is empty. An empty one, such as the replacement for a lost
    // database, has nothing to preserve and is used as it is. It is still reported as lost below.
    if (mismatch !== null && !mismatch.isEmpty) {
      await level.close()
      return mismatch.problem
    }
    const db = await LevelDb.create({
      directory,
      level,
      sizes: this.#sizes,
      metrics: this.#options.metrics ?? silentMetrics,
      syncer: this.#syncer,
      corruptionFile,
      verifiedTables: inspection.verifiedTables,
      logger: this.#options.logger,
      highestStorage: extent.highestStorage,
      isBulk: this.#options.isBulk ?? false,
      backoff: this.#options.backoff ?? noBackoff,
      marker,
    })
    if (mismatch !== null) return { db, health: { kind: 'lost', reason: mismatch.problem } }
    return { db, health: remaining === null ? { kind: 'intact' } : { kind: 'corrupt', corruption: remaining } }
  }

  /**
   * Returns null if the database belongs to this data directory and contains the expected sync marker, and otherwise
   * the mismatch. Stores the directory token in a new database.
   */
  async #checkIdentity(level: Level): Promise<{ problem: string; isEmpty: boolean } | null> {
    const { directoryToken, marker } = this.#options
    const tokens = (await level.keys({ gte: MARKERS_END }).all()).map(tokenOf)
    if (directoryToken !== '' && tokens.length > 0 && !tokens.includes(directoryToken)) {
      return {
        problem: `it belongs to the data directory with token ${tokens.join()}, not ${directoryToken}`,
        isEmpty: false,
      }
    }
    const [first] = await level.keys({ limit: 1 }).all()
    const isStale = marker > 0 && (await level.getMany([markerKey(marker)]))[0] === undefined
    // A database without a token gets ours, unless it holds stale data and is about to be moved aside.
    if (tokens.length === 0 && directoryToken !== '' && (first === undefined || !isStale)) {
      await level.batch([{ type: 'put', key: tokenKey(directoryToken), value: new Uint8Array() }])
      await syncLogFiles(this.#directory, this.#syncer)
    }
    if (!isStale) return null
    // Tokens sort last, so a database whose first key is a token holds nothing else.
    const isEmpty = first === undefined || Buffer.compare(first, MARKERS_END) >= 0
    return { problem: `it does not contain sync marker ${marker}`, isEmpty }
  }
}

/**
 * Renames the database and returns its new path. Databases moved aside earlier are kept, because they may have data
 * that this one lacks.
 */
async function moveAside(directory: string): Promise<string> {
  const count = (await listMovedDatabases(directory)).length
  const aside = `${directory}.lost${count === 0 ? '' : `-${count + 1}`}`
  await rename(directory, aside)
  await syncDirectory(dirname(directory))
  return aside
}

async function removeMovedDatabases(directory: string): Promise<void> {
  for (const aside of [...(await listMovedDatabases(directory)), quarantineDirectory(directory)])
    await rm(aside, { recursive: true, force: true })
}

async function listMovedDatabases(directory: string): Promise<string[]> {
  const names = await readdir(dirname(directory))
  const start = `${basename(directory)}.lost`
  return names.filter((name) => name.startsWith(start)).map((name) => join(dirname(directory), name))
}
