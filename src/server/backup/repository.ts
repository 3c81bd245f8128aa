import { crc32 } from 'node:zlib'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import { versionAt, versionMs } from '../../common/base/version.js'
import type { StateRecord } from '../../store/kv/types.js'
import { decodeChecksummedJson, encodeChecksummedJson } from '../../store/storage/checksummed-json.js'
import { Catalog, idOf, type Layer, layerOfFile, timeOf } from './layers.js'
import { inParallel } from './parallel.js'
import { type Column, decodeHeads, decodeRecords, encodePart, type Head, type Tally } from './parts.js'
import type { BackupStore } from './store.js'

const FORMAT = 1
const READS_AT_ONCE = 4
/** No layer is finished later than this after its version. After twice that, its parts are known to be abandoned. */
export const WRITING_MS_MAX = 86_400_000

export interface Part {
  readonly number: number
  /** Its lowest and its highest key. */
  readonly first: Key
  readonly last: Key
  readonly records: number
  /** Of both files. */
  readonly bytes: number
  readonly crc32: Readonly<Record<Column, number>>
}

/** The rows of a picture from `start` up to the next range. */
export interface RangeTally extends Tally {
  readonly start: Key
}

/** A layer exists once this is written, which is after all its parts are durable. */
export interface Manifest {
  /** Those of a picture are in the order of their keys, and so are their records. */
  readonly parts: readonly Part[]
  /** Of a picture: all that the cluster held, not only what is in this layer. Else none. */
  readonly ranges: readonly RangeTally[]
  /** Users and roles, as `db.auth.dump` returns them. */
  readonly policy: string
}

/** A file of the backup is missing, or is not what was written. */
export class BackupDamaged extends HoldfastError {
  override readonly name = 'BackupDamaged'

  constructor(layer: Layer, what: string) {
    super('DATA_LOSS', `the ${layer.kind} backup of ${timeOf(layer.to)} is damaged: ${what}`)
  }
}

/** The layers in a store. Nothing is returned that does not match its checksum. */
export class Repository {
  readonly #store: BackupStore

  constructor(store: BackupStore) {
    this.#store = store
  }

  get location(): string {
    return this.#store.location
  }

  /** @throws HoldfastError WRONG_CLUSTER, if there are layers of several clusters, or of another one than `cluster`. */
  async catalog(cluster?: string): Promise<Catalog> {
    const names = await this.#store.list('layers', '')
    const layers = names.flatMap((name) => {
      const layer = layerOfFile(name)
      return layer !== null && name === manifestName(layer) ? [layer] : []
    })
    const [first, second] = new Set([cluster ?? [], layers.map((layer) => layer.cluster)].flat())
    if (second === undefined) return new Catalog(layers)
    const problem = `${this.location} has backups of cluster ${second}, ${cluster ? 'and this is' : 'and of'} cluster ${first}`
    throw new HoldfastError('WRONG_CLUSTER', `${problem}: each cluster needs a location of its own`)
  }

  /** @throws HoldfastError INVALID_ARGUMENT, if there is no layer at all. */
  async filledCatalog(): Promise<Catalog> {
    const catalog = await this.catalog()
    if (catalog.layers.length > 0) return catalog
    const expected = 'expected a location to which `holdfast backup create` has written'
    throw new HoldfastError('INVALID_ARGUMENT', `there is no backup in ${this.location}; ${expected}`)
  }

  async has(layer: Layer): Promise<boolean> {
    return (await this.#store.list('layers', idOf(layer))).includes(manifestName(layer))
  }

  async manifest(layer: Layer): Promise<Manifest> {
    const name = manifestName(layer)
    const bytes = await this.#store.read('layers', name)
    const json = bytes && decodeChecksummedJson(bytes)
    if (json?.id !== idOf(layer))
      throw new BackupDamaged(layer, `layers/${name} ${bytes ? 'does not match its checksum' : 'is missing'}`)
    if (json.format === FORMAT) return json as unknown as Manifest
    const problem = `layers/${name} is of format ${String(json.format)}, and this program supports ${FORMAT}`
    throw new HoldfastError('PERMISSION_DENIED', `${problem}: use a newer version`)
  }

  async heads(layer: Layer, part: Part): Promise<Head[]> {
    return decodeHeads(await this.#column(layer, part, 'keys'))
  }

  async records(layer: Layer, part: Part): Promise<StateRecord[]> {
    const [heads, values] = await Promise.all([this.heads(layer, part), this.#column(layer, part, 'values')])
    return decodeRecords(heads, values)
  }

  async writePart(layer: Layer, number: number, records: readonly StateRecord[]): Promise<Part> {
    const { keys, values } = encodePart(records)
    await this.#store.write('parts', partName(layer, number, 'keys'), keys)
    await this.#store.write('parts', partName(layer, number, 'values'), values)
    let [first, last] = [records[0]!.key, records[0]!.key]
    for (const { key } of records) [first, last] = [key < first ? key : first, key > last ? key : last]
    const checksums = { keys: crc32(keys), values: crc32(values) }
    return { number, first, last, records: records.length, bytes: keys.length + values.length, crc32: checksums }
  }

  commit(layer: Layer, manifest: Manifest): Promise<void> {
    return this.#store.write(
      'layers',
      manifestName(layer),
      encodeChecksummedJson({ format: FORMAT, id: idOf(layer), ...manifest }),
    )
  }

  /** Only before `commit`: a write that has failed may still take effect. */
  async abandon(layer: Layer): Promise<void> {
    await this.#store.remove('parts', await this.#store.list('parts', `${idOf(layer)}.`))
  }

  /** Reads every file. */
  async verify(): Promise<{ layers: number; bytes: number; problems: readonly string[] }> {
    const { layers, orphans } = await this.filledCatalog()
    const { bytes, problems } = await this.#check(layers)
    // Each of the others lacks only one of these.
    const ends = new Set(orphans.map(({ to }) => to))
    const firsts = orphans.filter(({ from }) => !ends.has(from))
    const missing = firsts.map((layer) => new BackupDamaged(layer, 'the one before it is missing').message)
    return { layers: layers.length, bytes, problems: [...missing, ...problems] }
  }

  async #check(layers: readonly Layer[]): Promise<{ bytes: number; problems: readonly string[] }> {
    const problems: string[] = []
    let bytes = 0
    const note = (error: unknown): null => {
      if (!(error instanceof BackupDamaged)) throw error
      problems.push(error.message)
      return null
    }
    await inParallel(layers, READS_AT_ONCE, async (layer) => {
      for (const part of (await this.manifest(layer).catch(note))?.parts ?? []) {
        await this.records(layer, part).catch(note)
        bytes += part.bytes
      }
    })
    return { bytes, problems }
  }

  /**
   * Deletes what is not needed for the last `keepMs` before the newest backup, and what interrupted ones have left.
   * Manifests go first, and the newest of them first: wherever this stops, each layer that is left is whole.
   * @throws HoldfastError DATA_LOSS, if the picture that is to take their place is damaged.
   */
  async prune(keepMs: number): Promise<readonly Layer[]> {
    const catalog = await this.filledCatalog()
    const newestMs = versionMs(catalog.newest ?? (0 as Version))
    const from = versionAt(Math.max(0, newestMs - keepMs))
    const obsolete = catalog.obsoleteAt(from)
    const [problem] = (await this.#check(obsolete.length === 0 ? [] : catalog.chainAt(from))).problems
    if (problem !== undefined) throw new HoldfastError('DATA_LOSS', `nothing was deleted, as ${problem}`)
    for (const layer of obsolete.toReversed()) await this.#store.remove('layers', [manifestName(layer)])
    const [known, removed] = [new Set(catalog.layers.map(idOf)), new Set(obsolete.map(idOf))]
    const isLeft = (name: string): boolean => {
      const layer = layerOfFile(name)
      if (layer === null) return false
      return known.has(idOf(layer)) ? removed.has(idOf(layer)) : versionMs(layer.to) < newestMs - 2 * WRITING_MS_MAX
    }
    for (const folder of ['layers', 'parts'] as const)
      await this.#store.remove(folder, (await this.#store.list(folder, '')).filter(isLeft))
    return obsolete
  }

  async #column(layer: Layer, part: Part, column: Column): Promise<Uint8Array> {
    const name = partName(layer, part.number, column)
    const bytes = await this.#store.read('parts', name)
    if (bytes !== null && crc32(bytes) === part.crc32[column]) return bytes
    throw new BackupDamaged(layer, `parts/${name} ${bytes ? 'does not match its checksum' : 'is missing'}`)
  }
}

function manifestName(layer: Layer): string {
  return `${idOf(layer)}.json`
}

function partName(layer: Layer, number: number, column: Column): string {
  return `${idOf(layer)}.${number}.${column}`
}
