import { errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import { NO_VERSION, type Version } from '../../common/base/ids.js'
import { type Random, randomBelow } from '../../common/base/ports.js'
import { LAST_VERSION, maxVersion, nextVersion, versionAt, versionMs } from '../../common/base/version.js'
import { BackupWriter, CHUNK_BYTES } from './backup-writer.js'
import { type BackupCatalog, type BackupInfo, formatVersionTime } from './catalog.js'
import { writeChanges } from './changes.js'
import { PreviousKeys, type StoredBackup } from './previous-keys.js'
import {
  BACKUP_DURATION_MS_MAX,
  type BackupRepository,
  CorruptBackupError,
  type Manifest,
  type RangeSummary,
} from './repository.js'
import { HistoryDivergedError, writeSnapshot } from './snapshot.js'
import {
  type BackupSource,
  closePointInTime,
  isHistoryCompacted,
  type KeySpan,
  type PointInTime,
  verifyHistory,
  withPinnedHistory,
} from './source.js'

/**
 * Maximum length of a chain of one full backup and its incrementals. Bounds the memory of a backup and the work of a
 * restore.
 */
const CHAIN_LENGTH_MAX = 32
const RETRY_MS_MAX = 10_000

export interface BackupJobDeps {
  readonly source: BackupSource
  readonly repository: BackupRepository
  readonly random: Random
  /** Tells the user why a backup is being retried, or is of a different kind than expected. */
  note(text: string): void
  /** Target size of a chunk. Defaults to `CHUNK_BYTES`. */
  readonly chunkBytes?: number
}

/** How well a continuous backup keeps up. */
export interface FollowProgress {
  /** The time since the last successful round began, or else since the job did. Later writes may not be backed up. */
  readonly lagMs: number
  readonly failures: number
  /** The time since changes were last found to be gone before they were backed up. Infinite if they never were. */
  readonly gapAgeMs: number
}

export interface BackupResult {
  readonly backup: BackupInfo
  readonly manifest: Manifest
  /** The wall time that the backup restores, in milliseconds since the Unix epoch. */
  readonly timeMs: number
}

/**
 * Backs up a running cluster to a repository. A backup is either a snapshot (the rows at one version, in full or as the
 * difference from the previous snapshot) or a 'changes' backup (every write between two versions, for point-in-time
 * restore). Each backup is atomic: after any failure, it exists either completely or not at all.
 */
export class BackupJob {
  readonly #deps: BackupJobDeps
  /** Both times are monotonic, so that a wrong clock cannot hide a backup that is stuck. */
  #coveredUntilMs: number
  #gapAtMs = Number.NEGATIVE_INFINITY
  #failures = 0

  constructor(deps: BackupJobDeps) {
    this.#deps = deps
    this.#coveredUntilMs = deps.source.clock.monotonicMs()
  }

  get progress(): FollowProgress {
    const nowMs = this.#deps.source.clock.monotonicMs()
    return { lagMs: nowMs - this.#coveredUntilMs, failures: this.#failures, gapAgeMs: nowMs - this.#gapAtMs }
  }

  /**
   * Writes a snapshot that contains every write acknowledged before the call. It is incremental if possible.
   *
   * @throws HoldfastError WRONG_CLUSTER if the repository belongs to another cluster, or any error of the cluster or
   * the backup store.
   */
  async snapshot({ isFull = false } = {}): Promise<BackupResult> {
    const { source, repository } = this.#deps
    const catalog = await this.#catalog()
    const base = catalog.chainAt(LAST_VERSION).at(-1)
    if (base === undefined) return this.#snapshotAfter(catalog, { isFull })
    // Refuse a location of another format before writing to it. A corrupt base is dealt with later.
    await repository.manifest(base).catch((error: unknown) => {
      if (!(error instanceof CorruptBackupError)) throw error
    })
    if (isFull) return this.#snapshotAfter(catalog, { isFull })
    const now = maxVersion(catalog.newest!, versionAt(Math.floor(source.clock.wallMs())))
    const hold = await this.#identify({ kind: 'incremental', from: base.to, to: now })
    return repository.withHold(hold, async () => this.#snapshotAfter(await this.#catalog(), { isFull }))
  }

  async #snapshotAfter(catalog: BackupCatalog, { isFull }: { isFull: boolean }): Promise<BackupResult> {
    const chain = catalog.chainAt(LAST_VERSION)
    const point = await closePointInTime(this.#deps.source, catalog.newest ?? NO_VERSION)
    return withPinnedHistory(this.#deps.source, point, point.version, async () => {
      if (isFull || chain.length === 0) return this.#writeSnapshot(point, [])
      try {
        if (chain.length < CHAIN_LENGTH_MAX) return await this.#writeSnapshot(point, chain)
        this.#deps.note(`taking a full backup after ${chain.length - 1} incremental ones`)
      } catch (error) {
        if (!(error instanceof CorruptBackupError || error instanceof HistoryDivergedError)) throw error
        this.#deps.note(`${error.message}; taking a full backup instead`)
      }
      return this.#writeSnapshot(point, [])
    }).catch(rethrowWithAdvice)
  }

  /**
   * Backs up continuously: every `intervalMs`, writes all changes since the previous backup, until the source's signal
   * is aborted. Falls back to a snapshot if the cluster no longer has those changes. Retries during outages of the
   * cluster or the backup store.
   */
  async follow(intervalMs: number, onWritten: (written: BackupResult) => void): Promise<void> {
    const { source, repository, note } = this.#deps
    const { call, clock } = source
    // The full backup that the changes build on, or undefined if it must be looked up again.
    let base: BackupInfo | undefined
    let resumeVersions: readonly Version[] = []
    while (!call.signal?.aborted) {
      // Measure the interval from the start of the round. The next round needs all history since that start. After a
      // long round, that history is already old, and a further full interval would let it be garbage-collected.
      const startMs = clock.monotonicMs()
      let nextMs = startMs + intervalMs
      try {
        // Changes are useless without their full backup, which is gone if the location was emptied or moved.
        if (base === undefined || !(await repository.has(base))) {
          const catalog = await this.#catalog()
          base = catalog.chainAt(LAST_VERSION)[0]
          if (!resumeVersions.some((version) => catalog.covers(version))) resumeVersions = catalog.resumeVersions
        }
        const written = await this.#round(resumeVersions)
        resumeVersions = [written.backup.to]
        if (written.backup.kind !== 'changes') base = undefined
        this.#coveredUntilMs = startMs
        onWritten(written)
      } catch (error) {
        if (call.signal?.aborted) return
        if (!isTransient(error)) throw error
        this.#failures++
        note(`${error.message} (${error.code}); trying again`)
        nextMs = clock.monotonicMs() + Math.min(intervalMs, RETRY_MS_MAX)
      }
      await this.#sleep(Math.max(0, Math.ceil(nextMs - clock.monotonicMs())))
    }
  }

  /** Backs up the changes from the first of `resumeVersions` that the cluster still has, or else takes a snapshot. */
  async #round(resumeVersions: readonly Version[]): Promise<BackupResult> {
    for (const from of resumeVersions) {
      const written = await this.#writeChanges({ from, above: resumeVersions.at(-1)! })
      if (written !== null) return written
    }
    return this.snapshot()
  }

  async #catalog(): Promise<BackupCatalog> {
    const { source, repository } = this.#deps
    return repository.catalog((await source.core.ready(source.call)).cluster)
  }

  /** Writes a snapshot on top of `chain`, a full backup and its incrementals. An empty chain gives a full backup. */
  async #writeSnapshot(point: PointInTime, chain: readonly BackupInfo[]): Promise<BackupResult> {
    const { source, repository } = this.#deps
    const stored: (StoredBackup & Manifest)[] = []
    for (const backup of chain) stored.push({ backup, ...(await repository.completeManifest(backup)) })
    const from = chain.at(-1)?.to ?? NO_VERSION
    const previousKeys = (span: KeySpan) => new PreviousKeys(repository, stored, span)
    const written = await this.#write({ kind: chain.length === 0 ? 'full' : 'incremental', from }, point, (writer) =>
      writeSnapshot(source, point, { writer, base: stored.at(-1), previousKeys }),
    )
    // Check that the new snapshot can be restored. Someone may have deleted part of its chain by hand.
    if ((await this.#catalog()).chainAt(point.version).at(-1)?.to === point.version) return written
    throw new CorruptBackupError(written.backup, 'the backup that it builds on was deleted while it was being written')
  }

  /** Backs up the changes from `from` to beyond `above`. Returns null if the cluster no longer has them. */
  async #writeChanges({ from, above }: { from: Version; above: Version }): Promise<BackupResult | null> {
    const { source, repository, note } = this.#deps
    const point = await closePointInTime(source, above)
    const fill = (writer: BackupWriter) => writeChanges(source, point, writer).then(() => [])
    const write = async () => {
      // A restore may apply these changes on top of any backup that they overlap, so all must share their history.
      const overlapped = await repository.endingBetween({ from, to: point.version })
      if (overlapped.length === 0) return null
      for (const backup of overlapped) await verifyHistory(source, (await repository.manifest(backup)).histories)
      return this.#write({ kind: 'changes', from }, point, fill)
    }
    return withPinnedHistory(source, point, nextVersion(from), write).catch((error: unknown) => {
      if (!isHistoryCompacted(error)) throw error
      this.#gapAtMs = source.clock.monotonicMs()
      const fate = (error as HoldfastError).code === 'COMPACTED' ? 'no longer kept' : 'corrupt or were rolled back'
      note(
        `the changes since ${formatVersionTime(from)} are ${fate}: points in time between then and the next backup cannot be restored`,
      )
      return null
    })
  }

  /** Lets `fill` write the chunks (data files) of a backup, then commits the backup by writing its manifest. */
  async #write(
    extent: Pick<BackupInfo, 'kind' | 'from'>,
    point: PointInTime,
    fill: (writer: BackupWriter) => Promise<readonly RangeSummary[]>,
  ): Promise<BackupResult> {
    const { source, repository, chunkBytes = CHUNK_BYTES } = this.#deps
    const backup = await this.#identify({ ...extent, to: point.version })
    const writer = new BackupWriter(repository, backup, chunkBytes)
    const deadlineMs = source.clock.wallMs() + BACKUP_DURATION_MS_MAX
    const writeChunks = async (): Promise<Manifest> => {
      if (point.wallMs !== null) await repository.recordWallTime(backup, point.wallMs)
      const policy = await source.policy()
      const ranges = await fill(writer)
      // Requests for changes check the history themselves, but scans do not.
      if (extent.kind !== 'changes') await verifyHistory(source, point.ranges).catch(rethrowAsTransient)
      if (source.clock.wallMs() <= deadlineMs) return { chunks: writer.chunks, ranges, histories: point.ranges, policy }
      throw new HoldfastError(
        'DEADLINE_EXCEEDED',
        'the backup has taken more than a day, so its chunks may have been pruned',
      )
    }
    const manifest = await writeChunks().catch(async (error: unknown) => {
      // If this fails too, a later prune removes the chunks.
      await repository.abandon(backup).catch(() => {})
      throw error
    })
    await repository.commit(backup, manifest)
    return { backup, manifest, timeMs: point.wallMs ?? versionMs(point.version) }
  }

  async #identify(extent: Pick<BackupInfo, 'kind' | 'from' | 'to'>): Promise<BackupInfo> {
    const { source, random } = this.#deps
    const { cluster } = await source.core.ready(source.call)
    const nonce = randomBelow(random, 2 ** 32).toString(16)
    return { ...extent, cluster, nonce: nonce.padStart(8, '0') }
  }

  #sleep(ms: number): Promise<void> {
    const { clock, call } = this.#deps.source
    return new Promise((resolve) => {
      const end = () => {
        cancel()
        call.signal?.removeEventListener('abort', end)
        resolve()
      }
      const cancel = clock.setTimer(call.signal?.aborted ? 0 : ms, end)
      call.signal?.addEventListener('abort', end)
    })
  }
}

/** A node's own message advises to read at a newer version, which is nothing that the operator of a backup can do. */
function rethrowWithAdvice(cause: unknown): never {
  if (!(cause instanceof HoldfastError && cause.code === 'COMPACTED')) throw cause
  const problem = 'the cluster has discarded the history that this backup needed'
  const why = "the backup has stalled, or a node's disk is full and it keeps no history for slow readers"
  throw new HoldfastError('COMPACTED', `${problem}: ${why}. Free some space if so, and take the backup again`, {
    cause,
  })
}

function rethrowAsTransient(cause: unknown): never {
  if (!(cause instanceof HoldfastError && cause.code === 'DATA_LOSS')) throw cause
  throw new HoldfastError('UNAVAILABLE', 'the cluster lost writes during the backup; take another one', { cause })
}

/** Whether a retry may succeed. */
export function isTransient(error: unknown): error is HoldfastError {
  if (!(error instanceof HoldfastError)) return false
  return errorCatalogue[error.code].retry !== 'never' || ['CLOCK_SKEW', 'COMPACTED'].includes(error.code)
}
