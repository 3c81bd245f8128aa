// The data set and the core workloads of the Yahoo! Cloud Serving Benchmark (Cooper et al., 2010). A record is one
// incompressible value of 1 KiB, which an update rewrites completely. Every read checks what it gets.
import { randomBytes } from 'node:crypto'
import type { Holdfast } from '../../src/client/index.js'
import { MiB, rowKey } from './dataset.js'
import { forEachConcurrently } from './load.js'

const VALUE_BYTES = 1024
export const SCAN_ROWS_MAX = 100
/** A prime above every row count, so multiplying by it permutes the rows. */
const SCRAMBLE = 179_424_673
const ZIPF_EXPONENT = 0.99

export class Ycsb {
  readonly count: number
  readonly #noise = randomBytes(16 * MiB + VALUE_BYTES)
  readonly #nextRank: () => number
  #inserted = 0

  constructor(count: number) {
    this.count = count
    this.#nextRank = zipfian(this.count)
  }

  /** The size of the loaded keys and values. */
  get bytes(): number {
    return this.count * (rowKey(0).length + VALUE_BYTES)
  }

  /** Puts all rows one by one in random order, which is the worst case for compaction. */
  load(db: Holdfast, concurrency: number): Promise<void> {
    const rows = Uint32Array.from({ length: this.count }, (_, row) => row)
    const putNext = (n: number): Promise<unknown> => {
      const picked = n + Math.floor(Math.random() * (this.count - n))
      const row = rows[picked]!
      rows[picked] = rows[n]!
      return db.put(rowKey(row), this.#value(row))
    }
    return forEachConcurrently(this.count, putNext, concurrency)
  }

  /** Returns a function that performs one operation, for each workload. */
  workloads(db: Holdfast): Record<string, () => Promise<unknown>> {
    const get = (row: number) => this.get(db, row)
    const scan = (row: number) => this.scan(db, row, Math.ceil(Math.random() * SCAN_ROWS_MAX))
    const update = (row: number) => db.put(rowKey(row), this.#value(row))
    const insert = () => db.put(`${rowKey(this.uniformRow())} ${this.#inserted++}`, this.#value(this.#inserted))
    const mix = (readFraction: number, read: typeof get, write: (row: number) => Promise<unknown>) => () =>
      (Math.random() < readFraction ? read : write)(((this.#nextRank() + 1) * SCRAMBLE) % this.count)
    return {
      'YCSB A: 50% gets, 50% updates': mix(0.5, get, update),
      'YCSB B: 95% gets, 5% updates': mix(0.95, get, update),
      'YCSB C: gets': mix(1, get, update),
      'YCSB E: 95% scans, 5% inserts': mix(0.95, scan, insert),
    }
  }

  uniformRow(): number {
    return Math.floor(Math.random() * this.count)
  }

  async get(db: Holdfast, row: number): Promise<void> {
    this.#check(row, await db.get<Uint8Array>(rowKey(row)))
  }

  async scan(db: Holdfast, row: number, limit: number): Promise<void> {
    let rows = 0
    for await (const { value } of db.scan<Uint8Array>({ start: rowKey(row), limit })) {
      if (rows++ === 0) this.#check(row, value)
    }
    if (rows < Math.min(limit, this.count - row)) throw new Error(`a scan from ${rowKey(row)} ended after ${rows} rows`)
  }

  #check(row: number, value: Uint8Array | undefined): void {
    if (value === undefined || !this.#value(row).equals(value)) throw new Error(`${rowKey(row)} is missing or wrong`)
  }

  #value(row: number): Buffer {
    const offset = (row * SCRAMBLE) % (this.#noise.length - VALUE_BYTES)
    return this.#noise.subarray(offset, offset + VALUE_BYTES)
  }
}

/** Draws ranks below `count` as YCSB does (Gray et al., "Quickly generating billion-record synthetic databases"). */
function zipfian(count: number): () => number {
  let zeta = 0
  for (let rank = 1; rank <= count; rank++) zeta += rank ** -ZIPF_EXPONENT
  const zetaOfTwo = 1 + 2 ** -ZIPF_EXPONENT
  const eta = (1 - (2 / count) ** (1 - ZIPF_EXPONENT)) / (1 - zetaOfTwo / zeta)
  return () => {
    const draw = Math.random()
    if (draw * zeta < zetaOfTwo) return draw * zeta < 1 ? 0 : 1
    return Math.floor(count * (eta * draw - eta + 1) ** (1 / (1 - ZIPF_EXPONENT)))
  }
}
