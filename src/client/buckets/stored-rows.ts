/** Lets tools recognize and copy the rows of buckets. A bucket can have any prefix, so only their shape identifies them. */
import { createHash } from 'node:crypto'
import { formatArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { KeyInput } from '../data/keys.js'
import { HoldfastClient } from '../holdfast.js'
import type { Holdfast } from '../types.js'
import { BUCKET_SETTINGS } from './context.js'
import { BucketLayout, type PartsHead } from './layout.js'
import type { BucketKey, BucketWriteOptions } from './types.js'
import { ID_LENGTH, Upload } from './upload.js'

type Tuple = readonly TupleElement[]

const UPLOAD_ID = new RegExp(`^[0-9a-z]{${ID_LENGTH}}$`)

export interface HeadKey {
  readonly layout: BucketLayout
  readonly key: BucketKey
}

/** The key of a part, or of the record or lease of its upload. */
export interface UploadKey {
  readonly layout: BucketLayout
  readonly id: string
  /** The index of the part, or null for the other rows. */
  readonly part: number | null
  /** Another row of the same upload. If that does not exist, the key only looks like one of a bucket. */
  readonly sibling: Tuple
}

export interface LargeValue extends HeadKey {
  readonly head: PartsHead
}

/** Returns null unless the key has the shape of a head's. */
export function parseHeadKey(key: KeyInput): HeadKey | null {
  const elements = elementsOf(key)
  const isType = (element: unknown) => element === 'string' || element === 'tuple'
  const layout = layoutOf(
    key,
    elements.findIndex((element, at) => at > 0 && element === 'heads' && isType(elements[at + 1])),
  )
  return layout && { layout, key: layout.keyOfHead(key) }
}

/** Returns null unless the key has the shape of one of an upload. */
export function parseUploadKey(key: KeyInput): UploadKey | null {
  const elements = elementsOf(key)
  const last = elements.at(-1)
  const part = typeof last === 'number' ? last : null
  const prefixLength = elements.length - (part === null ? 2 : 3)
  const [section, id] = elements.slice(prefixLength)
  const isSection = part === null ? section === 'uploads' || section === 'leases' : section === 'parts'
  if (!isSection || typeof id !== 'string' || !UPLOAD_ID.test(id)) return null
  const layout = layoutOf(key, prefixLength)
  return layout && { layout, id, part, sibling: part === null ? layout.part(id, 0) : layout.upload(id) }
}

function elementsOf(key: KeyInput): Tuple {
  if (!Array.isArray(key)) return []
  if (!Array.isArray(key[0])) return key
  return key.length === 1 ? key[0] : []
}

function layoutOf(key: KeyInput, prefixLength: number): BucketLayout | null {
  if (prefixLength < 1) return null
  const prefix = elementsOf(key).slice(0, prefixLength)
  return new BucketLayout(Array.isArray((key as Tuple)[0]) ? [prefix] : prefix)
}

/** Uploads a large value again. The copy gets a new id, because a sweep may be deleting the parts with the old one. */
export class LargeValueCopy {
  readonly #value: LargeValue
  readonly #upload: Upload
  readonly #hash = createHash('sha256')

  constructor(db: Holdfast, value: LargeValue, options: BucketWriteOptions) {
    const context = { db, core: HoldfastClient.coreOf(db)!, layout: value.layout, settings: BUCKET_SETTINGS }
    this.#value = value
    this.#upload = new Upload(context, value.key, options)
  }

  write(part: Uint8Array): Promise<void> {
    this.#hash.update(part)
    return this.#upload.write(part)
  }

  /** @throws HoldfastError `INVALID_ARGUMENT` if the parts do not add up to the value, which is then not stored. */
  async finish(): Promise<void> {
    const { head } = this.#value
    if (this.#hash.digest('hex') !== head.sha256) {
      this.#upload.abandon()
      throw incompleteValueError(this.#value)
    }
    await this.#upload.finish(head.codec)
  }
}

export function incompleteValueError({ key, head }: LargeValue): HoldfastError {
  const problem = `the value ${formatArgument(key)} of a bucket is incomplete, and was not stored`
  return new HoldfastError('INVALID_ARGUMENT', `${problem}; expected all ${head.parts} parts of ${head.id}, in order`)
}
