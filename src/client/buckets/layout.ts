/**
 * The rows of a bucket with the prefix `P`.
 *
 * | key | value |
 * |---|---|
 * | `[...P, 'heads', 'string', key]`, `[...P, 'heads', 'tuple', ...key]` | `Head`; the only row with the user's TTL |
 * | `[...P, 'leases', id]` | true, with a TTL, while an upload of several requests may still write |
 * | `[...P, 'parts', id, index]` | bytes, which never change |
 * | `[...P, 'sweeper']` | true, with a TTL: some client has recently begun a sweep |
 * | `[...P, 'uploads', id]` | the `BucketKey` for which the parts were written |
 *
 * The uploads sort last, so that an interrupted `deleteRange` of the whole prefix leaves no part that a sweep would miss.
 * If `P` is a key group `[G]`, each key is `[[...G, …]]` instead, because a split could never divide one group.
 *
 * Nodes keep their limit on a row, because a Raft entry is applied without a pause. A reader gets a head and its parts
 * from one snapshot. Only a sweep deletes parts, so replacement, expiry and crashes need no code of their own.
 */
import { Buffer } from 'node:buffer'
import { invalidArgument } from '../../common/base/arguments.js'
import { isBytes } from '../../common/base/bytes.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { Codec } from '../../common/protocol/codecs.js'
import { decodeOrBytes, type Entry } from '../data/entries.js'
import { encodeKey, type KeyInput, type StoredKey } from '../data/keys.js'
import { isCodec } from '../data/values.js'
import type { BucketKey, BucketScanOptions } from './types.js'

type Tuple = readonly TupleElement[]

export interface InlineHead {
  readonly codec: Codec
  readonly bytes: Uint8Array
}

export interface PartsHead {
  readonly codec: Codec
  readonly id: string
  readonly size: number
  readonly parts: number
  readonly sha256: string
}

/** What a key holds: a small value, or the description of the parts of a large one. */
export type Head = InlineHead | PartsHead

export interface RowSpan {
  readonly start: StoredKey
  readonly end: StoredKey
}

/** No element of an encoded tuple begins with this byte, and no UTF-8 text contains it. */
const AFTER_ALL = '\xff'

export class BucketLayout {
  /** Identifies the bucket. */
  readonly name: string
  readonly #prefix: Tuple
  readonly #isKeyGroup: boolean

  constructor(prefix: Tuple) {
    if (!Array.isArray(prefix) || prefix.length === 0)
      throw invalidArgument('the prefix of the bucket', prefix, "a tuple that is not empty, such as ['files']")
    this.#isKeyGroup = Array.isArray(prefix[0])
    if (this.#isKeyGroup && prefix.length > 1)
      throw invalidArgument('the prefix of the bucket', prefix, 'no elements after a key group, which cannot be split')
    this.name = encodeKey(prefix)
    this.#prefix = structuredClone(this.#isKeyGroup ? prefix[0] : prefix)
  }

  head(key: BucketKey): Tuple {
    return this.#row(headElements(key))
  }

  lease(id: string): Tuple {
    return this.#row(['leases', id])
  }

  part(id: string, index: number): Tuple {
    return this.#row(['parts', id, index])
  }

  sweeper(): Tuple {
    return this.#row(['sweeper'])
  }

  upload(id: string): Tuple {
    return this.#row(['uploads', id])
  }

  /** The parts of one upload, or of all. */
  parts(...id: [string] | []): RowSpan {
    return this.#under(['parts', ...id])
  }

  uploads(): RowSpan {
    return this.#under(['uploads'])
  }

  /** The heads that a scan selects, or null if there can be none. */
  heads({ prefix, start, end }: BucketScanOptions): RowSpan | null {
    let shared = this.#sharedBytes(prefix === undefined ? ['heads'] : headElements(prefix))
    // Without its terminator, an encoded string is a prefix of all longer ones.
    if (typeof prefix === 'string') shared = shared.slice(0, -1)
    const lower = [shared, ...(start === undefined ? [] : [encodeKey(this.head(start))])].sort().at(-1)!
    const upper = [shared + AFTER_ALL, ...(end === undefined ? [] : [encodeKey(this.head(end))])].sort()[0]!
    return lower < upper ? spanOf(lower, upper) : null
  }

  keyOfHead(row: KeyInput): BucketKey {
    const [, type, ...elements] = this.#elementsOf(row)
    return type === 'string' ? (elements[0] as string) : elements
  }

  idOfUpload(row: KeyInput): string {
    return this.#elementsOf(row)[1] as string
  }

  #row(elements: Tuple): Tuple {
    const all = [...this.#prefix, ...elements]
    return this.#isKeyGroup ? [all] : all
  }

  #elementsOf(row: KeyInput): Tuple {
    const all = (this.#isKeyGroup ? (row as Tuple)[0] : row) as Tuple
    return all.slice(this.#prefix.length)
  }

  #under(elements: Tuple): RowSpan {
    const shared = this.#sharedBytes(elements)
    return spanOf(shared, shared + AFTER_ALL)
  }

  /** The stored bytes with which all rows that continue these elements begin. A key group's closing byte is not one. */
  #sharedBytes(elements: Tuple): string {
    const stored = encodeKey(this.#row(elements))
    return this.#isKeyGroup ? stored.slice(0, -1) : stored
  }
}

/** Returns null unless the value has the shape of a head. */
export function parseHead(row: Pick<Entry<Uint8Array>, 'codec' | 'value'>): Head | null {
  const head = Object(decodeOrBytes(row).value) as InlineHead & PartsHead
  const hasParts = typeof head.id === 'string' && typeof head.sha256 === 'string' && Number.isInteger(head.parts)
  return isCodec(head.codec) && (hasParts || isBytes(head.bytes)) ? head : null
}

/** The span that contains only this row. */
export function spanOfRow(row: Tuple): RowSpan {
  const stored = encodeKey(row)
  return spanOf(stored, `${stored}\0`)
}

function headElements(key: BucketKey): Tuple {
  if (typeof key === 'string') return ['heads', 'string', key]
  if (Array.isArray(key)) return ['heads', 'tuple', ...key]
  throw invalidArgument('the key', key, 'a string or an array')
}

function spanOf(start: string, end: string): RowSpan {
  const bound = (stored: string) => ({ $stored: Buffer.from(stored, 'latin1').toString('base64') })
  return { start: bound(start), end: bound(end) }
}
