import { describe, expect, it } from 'vitest'
import type { Key, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { StoredValue } from '../../../src/store/kv/types.js'
import { type ColdReadResult, ColdReads } from '../../../src/store/replicas/requests/reads/cold-reads.js'
import type { KeyLookup, PreparedFetch, StateStore } from '../../../src/store/storage/types.js'

type Page = Parameters<StateStore['scan']>[0]

const PAGE = { span: { start: 'a' as Key, end: null } } as Page

/** A disk that answers on request. */
class Disk {
  open = 0
  peak = 0
  /** Number of prepared fetches that were neither started nor dropped. */
  prepared = 0
  readonly #due: (() => void)[] = []
  readonly #valueBytes: number

  constructor(valueBytes = 1) {
    this.#valueBytes = valueBytes
  }

  prepareFetch(lookups: readonly KeyLookup[]): PreparedFetch {
    const value = new Uint8Array(this.#valueBytes)
    const found = lookups.map(({ upTo }): StoredValue => ({ version: upTo, codec: 'bytes', value }))
    this.prepared++
    return {
      start: (done) => {
        this.prepared--
        this.#begin(lookups.length, () => done(found))
      },
      cancel: () => {
        this.prepared--
      },
    }
  }

  scan(_: Page, done: (rows: readonly Row[], next: Key | null) => void): void {
    this.#begin(1, () => done([], null))
  }

  #begin(weight: number, answer: () => void): void {
    this.open += weight
    this.peak = Math.max(this.peak, this.open)
    this.#due.push(() => {
      this.open -= weight
      answer()
    })
  }

  /** Answers everything, including new requests. */
  run(): void {
    for (let due = this.#due.shift(); due !== undefined; due = this.#due.shift()) due()
  }
}

function lookups(count: number, first = 1): KeyLookup[] {
  return Array.from({ length: count }, (_, i) => ({ storage: 1, key: 'k', upTo: (first + i) as Version }) as KeyLookup)
}

function fetch(
  cold: ColdReads,
  lookups: readonly KeyLookup[],
  done: (found: ColdReadResult) => void,
  isAwaited = () => true,
) {
  return cold.fetch({ lookups, done, isAwaited })
}

describe('reads that need the disk', () => {
  it('are limited in number, and all are answered in the requested order', () => {
    const disk = new Disk()
    const cold = new ColdReads(disk, limits)
    const answered: number[] = []
    for (let i = 0; i < 500; i++) {
      if (i % 3 === 0) cold.scan(PAGE, () => answered.push(i))
      else fetch(cold, lookups(1), () => answered.push(i))
    }
    expect(disk.open).toBe(limits.coldReadsInFlightMax)
    disk.run()
    expect(disk.peak).toBe(limits.coldReadsInFlightMax)
    expect(answered).toEqual(Array.from({ length: 500 }, (_, i) => i))
    expect(disk.open).toBe(0)
  })

  it('are split into ordered batches if they have many keys, so that other reads can interleave', () => {
    const disk = new Disk()
    const cold = new ColdReads(disk, limits)
    const ended: string[] = []
    let found: readonly (StoredValue | null)[] = []
    fetch(cold, lookups(1_000), (all) => {
      if (typeof all !== 'string') found = all
      ended.push('many')
    })
    fetch(cold, lookups(1), () => ended.push('one'))
    disk.run()
    expect(ended).toEqual(['one', 'many'])
    expect(found.map((each) => each?.version)).toEqual(Array.from({ length: 1_000 }, (_, i) => i + 1))
    expect(disk.peak).toBeLessThanOrEqual(limits.coldReadsInFlightMax)
  })

  it('end when the reply is full or nobody waits for it, without reading the rest', () => {
    const disk = new Disk(1_000)
    const cold = new ColdReads(disk, { ...limits, getBytesMax: 40_000 })
    const answers: number[] = []
    const count = (found: ColdReadResult) => answers.push(found.length)
    fetch(cold, lookups(40), count)
    fetch(cold, lookups(1_000), count)
    let batches = 0
    fetch(cold, lookups(1_000), count, () => ++batches === 1)
    fetch(cold, lookups(1), count)
    disk.run()
    expect(answers.sort((a, b) => a - b)).toEqual([1, 4, 40, 60])
    expect([disk.open, disk.prepared]).toEqual([0, 0])
  })

  it('are rejected when the queue is full, and accepted again once it drains', () => {
    const disk = new Disk()
    const cold = new ColdReads(disk, limits)
    const long = [{ storage: 1, key: 'k'.repeat(1024 * 1024), upTo: 1 as Version }] as unknown as KeyLookup[]
    let accepted = 0
    let answered = 0
    while (fetch(cold, long, () => answered++)) accepted++
    expect(accepted).toBe(Math.floor(limits.coldReadKeyBytesMax / (1024 * 1024 + 256)))
    let pages = 0
    while (cold.scan(PAGE, () => pages++)) expect(pages).toBe(0)
    expect(disk.prepared).toBeLessThanOrEqual(accepted)
    disk.run()
    expect(answered).toBe(accepted)
    expect(disk.prepared).toBe(0)
    expect(fetch(cold, long, () => {})).toBe(true)
    expect(cold.scan(PAGE, () => {})).toBe(true)
  })
})
