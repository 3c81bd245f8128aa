import {
  incompleteValueError,
  type LargeValue,
  LargeValueCopy,
  type UploadKey,
} from '../../src/client/buckets/stored-rows.js'
import type { Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type StoredRow, ttlOptionOf } from './rows.js'

/** A head takes about a kilobyte of memory, and stands for at least 256 KiB of input. */
const HEADS_MAX = 1_000_000

/** Assembles the large values of buckets from an export, which lists all heads of a bucket before their parts. */
export class LargeValueImport {
  readonly #db: Holdfast
  /** The heads by bucket and upload id. */
  readonly #heads = new Map<string, { readonly value: LargeValue; readonly row: StoredRow } | 'stored'>()
  #copy: LargeValueCopy | null = null

  constructor(db: Holdfast) {
    this.#db = db
  }

  addHead(value: LargeValue, row: StoredRow): void {
    if (this.#heads.size === HEADS_MAX)
      throw new HoldfastError('TOO_LARGE', `the input has over ${HEADS_MAX} large values; copy them with a backup`)
    this.#heads.set(value.layout.name + value.head.id, { value, row })
  }

  hasHeadOf({ layout, id }: UploadKey): boolean {
    return this.#heads.has(layout.name + id)
  }

  /** Adds a row of an upload whose head is known. The value is stored with its last part. */
  async addRow({ layout, id, part }: UploadKey, bytes: Uint8Array): Promise<void> {
    const pending = this.#heads.get(layout.name + id)!
    // The copy writes its own record and lease.
    if (part === null || pending === 'stored') return
    if (part === 0) this.#copy = new LargeValueCopy(this.#db, pending.value, ttlOptionOf(pending.row))
    if (this.#copy === null) throw incompleteValueError(pending.value)
    await this.#copy.write(bytes)
    if (part < pending.value.head.parts - 1) return
    await this.#copy.finish()
    this.#copy = null
    this.#heads.set(layout.name + id, 'stored')
  }

  expectComplete(): void {
    for (const pending of this.#heads.values()) if (pending !== 'stored') throw incompleteValueError(pending.value)
  }
}
