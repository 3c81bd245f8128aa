import { mkdir, readdir, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { type Backoff, noBackoff } from '../../../common/base/overload.js'
import { type Logger, silentLogger } from '../../../common/base/ports.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import type { OpenedStateDb } from '../types.js'
import { DamageFile, keptIn } from './corruption-file.js'
import { type Level, LevelDb, openLevel, WRITE_BUFFER_BYTES } from './database.js'
import { inspect } from './inspect.js'
import { MARKERS_END, markerKey, tokenKey, tokenOf } from './reserved-keys.js'
import { type LevelSyncer, realSyncer, syncDirectory, syncLogFiles } from './sync-files.js'

/** This many bytes of tables are checked before the state is served; the scrub checks the rest soon afterwards. */
const WALK_BYTES = 512 * 1024 * 1024

export interface OpenStateDbOptions {
  /**
   * Identifies this data directory; our log has the same token. A state database with another one belongs elsewhere.
   * Empty: not known yet.
   */
  readonly directoryToken: string
  /** Number of the last state sync in our log; 0: none. An older state can't be used either. */
  readonly marker: number
  /**
   * The last process ended in a way that damaged files can cause (SIGBUS): all files are checked before anything is
   * read, which takes a minute per 10 GB. This can't be done in the background: reading an unreadable sector that is
   * mapped into memory kills the process, so it would die at the first such read after every start, before the scrub
   * got there.
   */
  readonly verifyAll: boolean
  /** From our log: no storage id from here on was ever used. */
  readonly nextStorage: StorageId
  /** From our log: no record has a higher version. Default: unknown. */
  readonly newestVersion?: Version
  /** Ranges whose journals may be needed. Default: none. */
  readonly changeLogs?: readonly RangeId[]
  /** Every replica has an undamaged state, so databases that were moved aside are no longer needed. Default false. */
  readonly isComplete?: boolean
  readonly logger?: Logger
  /** The process only loads data, so its garbage is collected often, and speed matters most. Default false. */
  readonly isBulk?: boolean
  /** For the scrub. Default: none. */
  readonly backoff?: Backoff
  /** Default 16 MiB. */
  readonly writeBufferBytes?: number
  /** For tests. */
  readonly syncer?: LevelSyncer
}

/**
 * Opens the state database in `directory`, and creates it if necessary. A database that has lost data made durable by a
 * sync is moved aside (`<directory>.lost`, `.lost-2`, …) and replaced by an empty one; the verdict reports that. Throws
 * LevelDB's error if the database can't be opened for another reason (lock, disk space, permissions).
 */
export async function openStateDb(directory: string, options: OpenStateDbOptions): Promise<OpenedStateDb> {
  const opening = new Opening(directory, options)
  const found = await opening.open()
  if (typeof found !== 'string') {
    if (options.isComplete && found.health.kind === 'intact') await removeAsides(directory)
    return found
  }
  const { logger = silentLogger } = options
  const aside = await moveAside(directory)
  logger.log('error', `the state is lost, its files were moved aside to ${aside}: ${found}`)
  const fresh = await new Opening(directory, options).open()
  if (typeof fresh === 'string') throw new Error(`a new state database is refused: ${fresh}`)
  return { db: fresh.db, health: { kind: 'lost', reason: found } }
}

class Opening {
  readonly #directory: string
  readonly #options: OpenStateDbOptions
  readonly #syncer: LevelSyncer
  readonly #writeBufferBytes: number

  constructor(directory: string, options: OpenStateDbOptions) {
    this.#directory = directory
    this.#options = options
    this.#syncer = options.syncer ?? realSyncer
    this.#writeBufferBytes = options.writeBufferBytes ?? WRITE_BUFFER_BYTES
  }

  /** Resolves to a string, the reason, if the data was lost. */
  async open(): Promise<OpenedStateDb | string> {
    const directory = this.#directory
    const { marker, verifyAll, nextStorage, newestVersion = LAST_VERSION, changeLogs = [] } = this.#options
    const written = { highestStorage: nextStorage - 1, newestVersion, changeLogs }
    const made = await mkdir(directory, { recursive: true, mode: 0o700 })
    // Otherwise a power cut may remove the new directory with everything in it.
    if (made !== undefined) await this.#syncer.syncDirectory(dirname(directory))
    const damageFile = await DamageFile.open(directory)
    const { damage } = damageFile
    const witness = marker > 0 ? markerKey(marker) : null
    const inspection = await inspect(directory, {
      witness,
      markers: witness === null ? [] : [witness],
      bytesMax: verifyAll || damage !== null ? Number.POSITIVE_INFINITY : WALK_BYTES,
      written,
    })
    if (inspection.lost !== null) return inspection.lost
    const told = await damageFile.inspected(inspection.damage, written)
    await inspection.repair()
    let level: Level
    try {
      level = await openLevel(directory, this.#writeBufferBytes)
    } catch (error) {
      const { cause } = error as Error
      if ((cause as NodeJS.ErrnoException | undefined)?.code === 'LEVEL_CORRUPTION') return (cause as Error).message
      throw error
    }
    const refusal = await this.#identify(level)
    // An empty database has replaced a lost one. The state counts as lost until our log refers to a sync of the new
    // one.
    if (refusal !== null && !refusal.isEmpty) {
      await level.close()
      return refusal.what
    }
    const db = await LevelDb.of({
      directory,
      level,
      writeBufferBytes: this.#writeBufferBytes,
      syncer: this.#syncer,
      damageFile,
      walked: inspection.walked,
      highest: written.highestStorage,
      isBulk: this.#options.isBulk ?? false,
      backoff: this.#options.backoff ?? noBackoff,
      marker,
    })
    if (refusal !== null) return { db, health: { kind: 'lost', reason: refusal.what } }
    return { db, health: told === null ? { kind: 'intact' } : { kind: 'corrupt', corruption: told } }
  }

  /** Null: the database belongs to this directory and has at least the last sync. */
  async #identify(level: Level): Promise<{ what: string; isEmpty: boolean } | null> {
    const { directoryToken, marker } = this.#options
    const tokens = (await level.keys({ gte: MARKERS_END }).all()).map(tokenOf)
    if (directoryToken !== '' && tokens.length > 0 && !tokens.includes(directoryToken)) {
      return { what: `it belongs to disk ${tokens.join()}, not to ${directoryToken}`, isEmpty: false }
    }
    const [first] = await level.keys({ limit: 1 }).all()
    const isOlder = marker > 0 && (await level.getMany([markerKey(marker)]))[0] === undefined
    if (tokens.length === 0 && directoryToken !== '' && (first === undefined || !isOlder)) {
      await level.batch([{ type: 'put', key: tokenKey(directoryToken), value: new Uint8Array() }])
      await syncLogFiles(this.#directory, this.#syncer)
    }
    if (!isOlder) return null
    const isEmpty = first === undefined || Buffer.compare(first, MARKERS_END) >= 0
    return { what: `it does not hold the state as of sync ${marker}`, isEmpty }
  }
}

/** Returns the new path. Databases moved aside earlier are kept, as they may have data that this one had already lost. */
async function moveAside(directory: string): Promise<string> {
  const count = (await asidesOf(directory)).length
  const aside = `${directory}.lost${count === 0 ? '' : `-${count + 1}`}`
  await rename(directory, aside)
  await syncDirectory(dirname(directory))
  return aside
}

async function removeAsides(directory: string): Promise<void> {
  for (const aside of [...(await asidesOf(directory)), keptIn(directory)])
    await rm(aside, { recursive: true, force: true })
}

async function asidesOf(directory: string): Promise<string[]> {
  const names = await readdir(dirname(directory))
  const start = `${basename(directory)}.lost`
  return names.filter((name) => name.startsWith(start)).map((name) => join(dirname(directory), name))
}
