/**
 * Reads the large values of workflow runs. It keeps them encoded, so that only user code pays for decoding.
 *
 * Every scope begins with the workflow and id of the root run. A run may read only values under its own root, so that a
 * forged reference cannot reveal another run's data.
 */
import { Buffer } from 'node:buffer'
import type { Bucket } from '../../../../client/buckets/types.js'
import type { Holdfast } from '../../../../client/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { keys, type RowKey } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import { CHILDREN_MAX } from '../../../model/workflow/graphs/graph.js'
import {
  COLLECTED_BYTES_MAX,
  encodeRunValue,
  isLargeValue,
  isUnderSameRoot,
  type LargeValue,
  type ResultPage,
  type ValueKey,
} from '../../../model/workflow/rows/large-values.js'
import { hashOfBytes } from '../../../model/workflow/state/digest.js'

const LOAD_CONCURRENCY = 8
/** The options of bucket calls. They transfer much data, and so get a longer timeout than other requests. */
export const BUCKET_CALL = { timeout: 30_000 }
const MSGPACK_ARRAY_32 = 0xdd

/** Returns the bytes under `key` in the bucket that has this prefix. */
type BucketReader = (prefix: RowKey, key: ValueKey) => Promise<Uint8Array | undefined>

/** A value that is encoded and has its reference, but may not be stored yet. */
export interface PendingValue {
  readonly reference: LargeValue
  readonly bytes: Uint8Array
}

/** Builds the reference for a value, without storing it. `bytes` is the encoded `value`. */
export function pendingValue(
  scope: ValueKey,
  value: unknown,
  bytes: Uint8Array,
  hash = hashOfBytes(bytes),
): PendingValue {
  const description = { key: [...scope, hash], bytes: bytes.length }
  return {
    reference: { $largeValue: Array.isArray(value) ? { ...description, length: value.length } : description },
    bytes,
  }
}

/** Joins encoded values into an encoded array. */
export function encodedArray(items: readonly Uint8Array[]): Uint8Array {
  const header = Buffer.of(MSGPACK_ARRAY_32, 0, 0, 0, 0)
  header.writeUInt32BE(items.length, 1)
  return Buffer.concat([header, ...items])
}

/**
 * The large values of one app. Each workflow has a bucket for the large values of its root runs and their descendants.
 */
export class ValueStorage {
  readonly #db: Holdfast
  readonly #app: string
  readonly #reader: BucketReader | undefined

  /** With `reader`, values are loaded through it, for example from a snapshot. */
  constructor(db: Holdfast, app: string, reader?: BucketReader) {
    this.#db = db
    this.#app = app
    this.#reader = reader
  }

  /**
   * Returns a workflow's bucket. A `ValueKey` begins with the workflow, and the rest of it is the key in this bucket.
   */
  bucketOf(workflow: string): Bucket {
    return this.#db.bucket(keys.largeValues(this.#app, workflow))
  }

  async exists([workflow, ...key]: ValueKey): Promise<boolean> {
    return (await this.bucketOf(workflow as string).stat(key)) !== undefined
  }

  /**
   * Returns the whole encoded value, even if the reference names an item. `scope` belongs to the run that needs it.
   *
   * @throws HoldfastError `NOT_FOUND` if it is gone, or belongs to another run.
   */
  async load(reference: LargeValue, scope: ValueKey): Promise<Uint8Array> {
    const { key, bytes, isPaged } = reference.$largeValue
    if (isPaged) return encodedArray(await this.#loadResults(reference, scope))
    return this.#read(key, scope, bytes)
  }

  /** Like `load`, but returns each item of an array separately. */
  async loadItems(reference: LargeValue, scope: ValueKey): Promise<Uint8Array[]> {
    if (reference.$largeValue.isPaged) return this.#loadResults(reference, scope)
    const list = decode(await this.load(reference, scope))
    return Array.isArray(list) ? list.map((item) => encodeRunValue('an item', item)) : []
  }

  /**
   * Loads the results of a map, which were stored in pages as they arrived. `key` names the last page, and each page
   * links to the previous one. A result may itself be a reference. An item without a result is undefined.
   */
  async #loadResults({ $largeValue: { key, length = 0 } }: LargeValue, scope: ValueKey): Promise<Uint8Array[]> {
    const items = new Array<Uint8Array>(Math.min(length, CHILDREN_MAX)).fill(encodeRunValue('a result', undefined))
    const references: [item: number, reference: LargeValue][] = []
    for (let pageKey: ValueKey | null = key; pageKey !== null;) {
      const page: ResultPage = decode(await this.#read(pageKey, scope, COLLECTED_BYTES_MAX))
      for (const [item, value] of page.results) {
        if (isLargeValue(value)) references.push([item, value])
        else items[item] = encodeRunValue('a result', value)
      }
      pageKey = page.previous
    }
    const remaining = references.values()
    // The concurrent calls share one iterator, so each reference is loaded once.
    const loadRemaining = async () => {
      for (const [item, reference] of remaining) items[item] = await this.load(reference, scope)
    }
    await Promise.all(Array.from({ length: LOAD_CONCURRENCY }, loadRemaining))
    return items
  }

  async #read(key: ValueKey, scope: ValueKey, bytesMax: number): Promise<Uint8Array> {
    const root = `${scope[0]}/${scope[1]}`
    if (!isUnderSameRoot(key, scope))
      throw new HoldfastError(
        'NOT_FOUND',
        `${root} was given a reference to a large value of another run; pass the value itself`,
      )
    const bytes = await this.#get(key)
    if (bytes !== undefined && bytes.length <= bytesMax) return bytes
    throw new HoldfastError('NOT_FOUND', `a large value is gone; such values are kept only as long as the run ${root}`)
  }

  #get([workflow, ...key]: ValueKey): Promise<Uint8Array | undefined> {
    if (this.#reader === undefined) return this.bucketOf(workflow as string).get<Uint8Array>(key, BUCKET_CALL)
    return this.#reader(keys.largeValues(this.#app, workflow as string), key)
  }
}
