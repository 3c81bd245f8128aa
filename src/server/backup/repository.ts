import { crc32 } from 'node:zlib'
import type { SpanHistory } from '../../client/changes/history.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import type { StateRecord } from '../../store/kv/types.js'
import { decodeChecksummedJson, encodeChecksummedJson } from '../../store/storage/checksummed-json.js'
import { BackupCatalog, type BackupInfo, backupId, formatVersionTime, parseFileName, versionPrefix } from './catalog.js'
import {
  type Column,
  decodeHeaders,
  decodeRecords,
  encodeChunk,
  type RecordHeader,
  type RecordSummary,
} from './chunks.js'
import { inParallel } from './parallel.js'
import type { BackupStore } from './store.js'

/** The version of the backup format. A backup with any other version is rejected. */
const FORMAT = 4
const READ_CONCURRENCY = 4
/**
 * A backup that takes longer than this fails. Chunks without a manifest can therefore be pruned safely after twice this
 * time.
 */
export const BACKUP_DURATION_MS_MAX = 86_400_000

/** Describes a chunk in a manifest. See chunks.ts for its file format. */
export interface ChunkInfo {
  readonly number: number
  /** `first` and `last` are the lowest and the highest key in the chunk. */
  readonly first: Key
  readonly last: Key
  readonly records: number
  /** Total compressed size of the two files. */
  readonly bytes: number
  readonly crc32: Readonly<Record<Column, number>>
}

/** Summarizes the rows of a snapshot from `start` to the start of the next range. */
export interface RangeSummary extends RecordSummary {
  readonly start: Key
}

/**
 * Lists the contents of a backup. Writing the manifest commits the backup, so it happens after all chunks are durable.
 */
export interface Manifest {
  /** In a snapshot, the chunks and the records within them are in key order. */
  readonly chunks: readonly ChunkInfo[]
  /** For a snapshot, summarizes all data in the cluster, including unchanged rows. Empty for a 'changes' backup. */
  readonly ranges: readonly RangeSummary[]
  /** The history of each range. A later backup continues from this one only if the cluster still has it. */
  readonly histories: readonly SpanHistory[]
  /** Users and roles, as `db.auth.dump` returns them. */
  readonly policy: string
}

/** A file of a backup is missing, or fails its checksum or its authentication. */
export class CorruptBackupError extends HoldfastError {
  override readonly name = 'CorruptBackupError'

  constructor(backup: BackupInfo, problem: string) {
    super('DATA_LOSS', `the ${backup.kind} backup of ${formatVersionTime(backup.to)} is corrupt: ${problem}`)
  }
}

/** Reads, writes, verifies and prunes the backups in a `BackupStore`. Every read verifies the file's checksum. */
export class BackupRepository {
  readonly #store: BackupStore

  constructor(store: BackupStore) {
    this.#store = store
  }

  get location(): string {
    return this.#store.location
  }

  /**
   * Lists the backups.
   *
   * @throws HoldfastError WRONG_CLUSTER if they belong to several clusters, or not to `cluster`; FAILED_PRECONDITION if
   * they have format 1.
   */
  async catalog(cluster?: string): Promise<BackupCatalog> {
    const names = await this.#store.list('manifests', '')
    const backups = backupsIn(names, manifestName)
    const [first, second] = new Set([cluster ?? [], backups.map((backup) => backup.cluster)].flat())
    if (second === undefined) return new BackupCatalog(backups, wallTimesIn(names))
    const problem = `${this.location} has backups of cluster ${second}, ${cluster ? 'and this is' : 'and of'} cluster ${first}`
    throw new HoldfastError('WRONG_CLUSTER', `${problem}: each cluster needs a location of its own`)
  }

  /** Like `catalog`, but throws NOT_FOUND if there are no backups. */
  async nonEmptyCatalog(): Promise<BackupCatalog> {
    const catalog = await this.catalog()
    if (catalog.backups.length > 0) return catalog
    const expected = 'expected a location to which `holdfast backup create` has written'
    throw new HoldfastError('NOT_FOUND', `there is no backup in ${this.location}; ${expected}`)
  }

  /** Lists the backups that end between two versions, inclusive, without listing the whole location. */
  async endingBetween({ from, to }: Pick<BackupInfo, 'from' | 'to'>): Promise<BackupInfo[]> {
    let prefix = versionPrefix(from)
    while (!versionPrefix(to).startsWith(prefix)) prefix = prefix.slice(0, -1)
    return (await this.#list(manifestName, prefix)).filter((backup) => from <= backup.to && backup.to <= to)
  }

  async #list(backupFileNameOf: (backup: BackupInfo) => string, prefix = ''): Promise<BackupInfo[]> {
    return backupsIn(await this.#store.list('manifests', prefix), backupFileNameOf)
  }

  /**
   * Keeps `prune` from deleting the snapshot at `hold.from`, and all later ones, while `action` runs. `hold.to` is the
   * current time, by which the hold of a killed process expires.
   *
   * The action must list the catalog again, and build on its newest snapshot. A prune that misses the hold has listed
   * the catalog earlier, so to it that snapshot is either the newest or unknown, and it deletes neither.
   */
  async withHold<T>(hold: BackupInfo, action: () => Promise<T>): Promise<T> {
    try {
      await this.#store.write('manifests', holdName(hold), new Uint8Array())
      return await action()
    } finally {
      await this.#store.remove('manifests', [holdName(hold)]).catch(() => {})
    }
  }

  /** Like `manifest`, but also checks that the files of all its chunks exist. */
  async completeManifest(backup: BackupInfo): Promise<Manifest> {
    const manifest = await this.manifest(backup)
    const existing = new Set(await this.#store.list('chunks', `${backupId(backup)}.`))
    const missing = manifest.chunks
      .flatMap(({ number }) => [chunkName(backup, number, 'keys'), chunkName(backup, number, 'values')])
      .find((name) => !existing.has(name))
    if (missing !== undefined) throw new CorruptBackupError(backup, `chunks/${missing} is missing`)
    return manifest
  }

  async has(backup: BackupInfo): Promise<boolean> {
    return (await this.#store.list('manifests', backupId(backup))).includes(manifestName(backup))
  }

  async manifest(backup: BackupInfo): Promise<Manifest> {
    const name = manifestName(backup)
    const bytes = await this.#store.read('manifests', name)
    const json = bytes && decodeChecksummedJson(bytes)
    if (json?.id !== backupId(backup))
      throw new CorruptBackupError(backup, `manifests/${name} ${bytes ? 'does not match its checksum' : 'is missing'}`)
    if (json.format === FORMAT) return json as unknown as Manifest
    throw this.#formatError(Number(json.format))
  }

  async headers(backup: BackupInfo, chunk: ChunkInfo): Promise<RecordHeader[]> {
    return decodeHeaders(await this.#readColumn(backup, chunk, 'keys'))
  }

  async records(backup: BackupInfo, chunk: ChunkInfo): Promise<StateRecord[]> {
    const [headers, values] = await Promise.all([
      this.headers(backup, chunk),
      this.#readColumn(backup, chunk, 'values'),
    ])
    return decodeRecords(headers, values)
  }

  async writeChunk(backup: BackupInfo, number: number, records: readonly StateRecord[]): Promise<ChunkInfo> {
    const { keys, values } = encodeChunk(records)
    await this.#store.write('chunks', chunkName(backup, number, 'keys'), keys)
    await this.#store.write('chunks', chunkName(backup, number, 'values'), values)
    let [first, last] = [records[0]!.key, records[0]!.key]
    for (const { key } of records) [first, last] = [key < first ? key : first, key > last ? key : last]
    const checksums = { keys: crc32(keys), values: crc32(values) }
    return { number, first, last, records: records.length, bytes: keys.length + values.length, crc32: checksums }
  }

  /** Records when a backup was taken whose version is ahead of the clocks. Call it before `commit`. */
  recordWallTime(backup: BackupInfo, ms: number): Promise<void> {
    return this.#store.write('manifests', `${backupId(backup)}.${ms}.time`, new Uint8Array())
  }

  commit(backup: BackupInfo, manifest: Manifest): Promise<void> {
    return this.#store.write(
      'manifests',
      manifestName(backup),
      encodeChecksummedJson({ format: FORMAT, id: backupId(backup), ...manifest }),
    )
  }

  /**
   * Deletes the chunks of a failed backup. Never call this after attempting `commit`, because a write that reports
   * failure may still take effect.
   */
  async abandon(backup: BackupInfo): Promise<void> {
    await this.#store.remove('chunks', await this.#store.list('chunks', `${backupId(backup)}.`))
  }

  /** Reads every file of every backup, and reports those that are missing or corrupt. */
  async verify(): Promise<{ backups: number; bytes: number; problems: readonly string[] }> {
    const { backups, orphans } = await this.nonEmptyCatalog()
    const { bytes, problems } = await this.#check(backups)
    // An orphan is a backup whose base is missing. All backups that build on an orphan are orphans too, so report only
    // the first after each gap.
    const ends = new Set(orphans.map(({ to }) => to))
    const firstOrphans = orphans.filter(({ from }) => !ends.has(from))
    const missing = firstOrphans.map(
      (backup) => new CorruptBackupError(backup, 'the backup that it builds on is missing').message,
    )
    return { backups: backups.length, bytes, problems: [...missing, ...problems] }
  }

  async #check(backups: readonly BackupInfo[]): Promise<{ bytes: number; problems: readonly string[] }> {
    const problems: string[] = []
    let bytes = 0
    const recordProblem = (error: unknown): null => {
      if (!(error instanceof CorruptBackupError)) throw error
      problems.push(error.message)
      return null
    }
    await inParallel(backups, READ_CONCURRENCY, async (backup) => {
      for (const chunk of (await this.manifest(backup).catch(recordProblem))?.chunks ?? []) {
        await this.records(backup, chunk).catch(recordProblem)
        bytes += chunk.bytes
      }
    })
    return { bytes, problems }
  }

  /**
   * Deletes the backups that are not needed to restore the last `retentionMs` before the newest backup, and the
   * leftover files of interrupted backups. Manifests are deleted before chunks, newest first, so an interrupted prune
   * leaves every remaining backup intact.
   *
   * @throws HoldfastError DATA_LOSS if the oldest snapshot that would remain is corrupt.
   */
  async prune(retentionMs: number): Promise<readonly BackupInfo[]> {
    const catalog = await this.nonEmptyCatalog()
    const { timeline } = catalog
    const newest = catalog.newest ?? (0 as Version)
    const newestMs = versionMs(newest)
    const isAbandoned = ({ to }: BackupInfo) => versionMs(to) < newestMs - 2 * BACKUP_DURATION_MS_MAX
    const known = new Set(catalog.backups.map(backupId))
    // A backup releases its hold after writing its manifest, so listing in this order finds one or the other.
    const running = [...(await this.#list(holdName)), ...(await this.#list(manifestName))].filter(
      (backup) => backup.kind === 'incremental' && !known.has(backupId(backup)) && !isAbandoned(backup),
    )
    const from = Math.min(
      timeline.versionAt(timeline.timeOf(newest) - retentionMs),
      ...running.map((each) => each.from),
    ) as Version
    const obsolete = catalog.obsoleteAt(from)
    const [problem] = (await this.#check(obsolete.length === 0 ? [] : catalog.chainAt(from))).problems
    if (problem !== undefined) throw new HoldfastError('DATA_LOSS', `nothing was deleted, because ${problem}`)
    for (const backup of obsolete.toReversed()) await this.#store.remove('manifests', [manifestName(backup)])
    const removed = new Set(obsolete.map(backupId))
    // A file without a manifest may belong to a backup that is still running, so it is deleted only once it is old.
    const isGarbage = (name: string): boolean => {
      const backup = parseFileName(name)
      if (backup === null) return false
      return known.has(backupId(backup)) ? removed.has(backupId(backup)) : isAbandoned(backup)
    }
    for (const folder of ['manifests', 'chunks'] as const)
      await this.#store.remove(folder, (await this.#store.list(folder, '')).filter(isGarbage))
    return obsolete
  }

  #formatError(format: number): HoldfastError {
    const problem = `${this.location} has backups of format ${format}, but this version of Holdfast reads only format ${FORMAT}`
    const advice =
      format > FORMAT
        ? 'Use a newer version'
        : 'Restore them with the version that wrote them, and write new backups to another location'
    return new HoldfastError('FAILED_PRECONDITION', `${problem}. ${advice}`)
  }

  async #readColumn(backup: BackupInfo, chunk: ChunkInfo, column: Column): Promise<Uint8Array> {
    const name = chunkName(backup, chunk.number, column)
    const bytes = await this.#store.read('chunks', name)
    if (bytes !== null && crc32(bytes) === chunk.crc32[column]) return bytes
    throw new CorruptBackupError(backup, `chunks/${name} ${bytes ? 'does not match its checksum' : 'is missing'}`)
  }
}

function backupsIn(names: readonly string[], backupFileNameOf: (backup: BackupInfo) => string): BackupInfo[] {
  return names.flatMap((name) => {
    const backup = parseFileName(name)
    return backup !== null && name === backupFileNameOf(backup) ? [backup] : []
  })
}

function wallTimesIn(names: readonly string[]): Map<Version, number> {
  const times = new Map<Version, number>()
  for (const name of names) {
    const [, ms] = /\.(\d+)\.time$/.exec(name) ?? []
    const backup = ms === undefined ? null : parseFileName(name)
    if (backup !== null) times.set(backup.to, Number(ms))
  }
  return times
}

function manifestName(backup: BackupInfo): string {
  return `${backupId(backup)}.json`
}

function holdName(hold: BackupInfo): string {
  return `${backupId(hold)}.hold`
}

function chunkName(backup: BackupInfo, number: number, column: Column): string {
  return `${backupId(backup)}.${number}.${column}`
}
