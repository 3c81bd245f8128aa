import { errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import { NO_VERSION, type Version } from '../../common/base/ids.js'
import { type Random, randomBelow } from '../../common/base/ports.js'
import { LAST_VERSION, nextVersion } from '../../common/base/version.js'
import { writeChanges } from './changes.js'
import { EarlierKeys, type StoredLayer } from './earlier-keys.js'
import { LayerWriter, PART_BYTES } from './layer-writer.js'
import { type Catalog, type Layer, timeOf } from './layers.js'
import { HistoryDiffers, writePicture } from './picture.js'
import { BackupDamaged, type Manifest, type RangeTally, type Repository, WRITING_MS_MAX } from './repository.js'
import { closeMoment, holding, isHistoryGone, type Moment, type Source } from './source.js'

/** Bounds the memory of an incremental backup, and the work of a restore. */
const CHAIN_LAYERS_MAX = 32
const RETRY_MS_MAX = 10_000

export interface BackupParts {
  readonly source: Source
  readonly repository: Repository
  readonly random: Random
  /** Is told why a backup is of another kind than expected, or is tried again. */
  note(text: string): void
  /** Default 8 MiB. */
  readonly partBytes?: number
}

export interface Written {
  readonly layer: Layer
  readonly manifest: Manifest
}

/** Adds layers to a repository while the cluster serves. After any failure it has a whole new layer, or none. */
export class Backup {
  readonly #parts: BackupParts

  constructor(parts: BackupParts) {
    this.#parts = parts
  }

  /**
   * Writes a picture that has every write acknowledged before the call: incremental where that is possible.
   * @throws HoldfastError WRONG_CLUSTER, or the error of the cluster or of the store.
   */
  async picture({ isFull = false } = {}): Promise<Written> {
    const catalog = await this.#catalog()
    const chain = catalog.chainAt(LAST_VERSION)
    const moment = await closeMoment(this.#parts.source, catalog.newest ?? NO_VERSION)
    return holding(this.#parts.source, moment, moment.version, async () => {
      if (isFull || chain.length === 0) return this.#picture(moment, [])
      try {
        if (chain.length < CHAIN_LAYERS_MAX) return await this.#picture(moment, chain)
        this.#parts.note(`a full backup follows ${chain.length - 1} incremental ones`)
      } catch (error) {
        if (!(error instanceof BackupDamaged || error instanceof HistoryDiffers)) throw error
        this.#parts.note(`${error.message}; so this one is full`)
      }
      return this.#picture(moment, [])
    })
  }

  /**
   * Writes all changes since the last backup, in rounds that begin `everyMs` apart, until the signal of the source's calls
   * ends it. Begins with a picture wherever they are no longer kept. Outlasts outages of the cluster and of the store.
   */
  async follow(everyMs: number, onWritten: (written: Written) => void): Promise<void> {
    const { source, repository, note } = this.#parts
    const { call, clock } = source
    let base: Layer | undefined
    let starts: readonly Version[] = []
    while (!call.signal?.aborted) {
      // Not from its end: the history that a long round has held is dropped soon after it.
      let nextMs = clock.monotonicMs() + everyMs
      try {
        // If the location was emptied or moved, further changes would cover nothing.
        if (base === undefined || !(await repository.has(base))) {
          const catalog = await this.#catalog()
          base = catalog.chainAt(LAST_VERSION)[0]
          if (!starts.some((version) => catalog.covers(version))) starts = catalog.ends
        }
        const written = await this.#round(starts)
        starts = [written.layer.to]
        if (written.layer.kind !== 'changes') base = undefined
        onWritten(written)
      } catch (error) {
        if (call.signal?.aborted) return
        if (!isPassing(error)) throw error
        note(`${error.message} (${error.code}); trying again`)
        nextMs = clock.monotonicMs() + Math.min(everyMs, RETRY_MS_MAX)
      }
      await this.#pause(Math.max(0, Math.ceil(nextMs - clock.monotonicMs())))
    }
  }

  async #round(starts: readonly Version[]): Promise<Written> {
    for (const from of starts) {
      const written = await this.#changes(from)
      if (written !== null) return written
    }
    return this.picture()
  }

  async #catalog(): Promise<Catalog> {
    const { source, repository } = this.#parts
    return repository.catalog((await source.core.ready(source.call)).cluster)
  }

  async #picture(moment: Moment, chain: readonly Layer[]): Promise<Written> {
    const { source, repository } = this.#parts
    const stored: StoredLayer[] = []
    for (const layer of chain) stored.push({ layer, parts: (await repository.manifest(layer)).parts })
    const from = chain.at(-1)?.to ?? NO_VERSION
    const written = await this.#write(
      { kind: chain.length === 0 ? 'full' : 'incremental', from, to: moment.version },
      (writer) =>
        writePicture(source, moment, { writer, earlier: (span) => new EarlierKeys(repository, stored, span) }),
    )
    if ((await this.#catalog()).chainAt(moment.version).at(-1)?.to === moment.version) return written
    throw new BackupDamaged(written.layer, 'the one before it was deleted meanwhile')
  }

  /** Null: they are no longer kept. */
  async #changes(from: Version): Promise<Written | null> {
    const { source, note } = this.#parts
    const moment = await closeMoment(source, from)
    const fill = (writer: LayerWriter) => writeChanges(source, moment, writer).then(() => [])
    const write = () => this.#write({ kind: 'changes', from, to: moment.version }, fill)
    return holding(source, moment, nextVersion(from), write).catch((error: unknown) => {
      if (!isHistoryGone(error)) throw error
      note(`the changes since ${timeOf(from)} are no longer kept: the time until the next backup is not covered`)
      return null
    })
  }

  async #write(
    what: Pick<Layer, 'kind' | 'from' | 'to'>,
    fill: (writer: LayerWriter) => Promise<readonly RangeTally[]>,
  ): Promise<Written> {
    const { source, repository, random, partBytes = PART_BYTES } = this.#parts
    const { cluster } = await source.core.ready(source.call)
    const layer = {
      ...what,
      cluster,
      nonce: randomBelow(random, 2 ** 32)
        .toString(16)
        .padStart(8, '0'),
    }
    const writer = new LayerWriter(repository, layer, partBytes)
    const untilMs = source.clock.wallMs() + WRITING_MS_MAX
    const filled = async (): Promise<Manifest> => {
      const policy = await source.policy()
      const ranges = await fill(writer)
      if (source.clock.wallMs() <= untilMs) return { parts: writer.parts, ranges, policy }
      throw new HoldfastError('DEADLINE_EXCEEDED', 'the backup has taken more than a day, so its parts may have been pruned')
    }
    const manifest = await filled().catch(async (error: unknown) => {
      // If this fails too, they are pruned some day.
      await repository.abandon(layer).catch(() => {})
      throw error
    })
    await repository.commit(layer, manifest)
    return { layer, manifest }
  }

  #pause(ms: number): Promise<void> {
    const { clock, call } = this.#parts.source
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

/** Whether the next attempt may succeed. */
export function isPassing(error: unknown): error is HoldfastError {
  if (!(error instanceof HoldfastError)) return false
  return errorCatalogue[error.code].retry !== 'never' || ['CLOCK_SKEW', 'COMPACTED'].includes(error.code)
}
