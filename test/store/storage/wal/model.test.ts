import * as fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import type { Entry, HardState } from '../../../../src/store/raft/types.js'
import type { Wal, WalItem } from '../../../../src/store/storage/types.js'
import type { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'
import { PROPERTY_MS_MAX, times } from '../../../support/property.js'
import {
  append,
  checkpointItem,
  contentsOf,
  entriesItem,
  entry,
  hardState,
  hardStateItem,
  memoryFiles,
  openTestWal,
  rangeId,
  readAll,
  text,
  tombstoneItem,
  withSegments,
} from './support.js'

/** A simple model of a range's Raft log: an array, a hard state and a truncation point. */
interface RangeModel {
  entries: Entry[]
  hardState: HardState | null
  truncated: { index: number; term: number } | null
}
type Model = ReadonlyMap<number, RangeModel>

interface Change {
  readonly range: number
  readonly kind: 'entries' | 'hardState' | 'truncate' | 'install' | 'tombstone'
  readonly back: number
  readonly count: number
  readonly bytes: number
}

type Step =
  | { readonly kind: 'append'; readonly changes: readonly Change[] }
  | { readonly kind: 'restart' | 'powerCut' | 'killInFlight' | 'powerCutInFlight'; readonly changes: readonly Change[] }

const change: fc.Arbitrary<Change> = fc.record({
  range: fc.integer({ min: 1, max: 4 }),
  kind: fc.constantFrom('entries', 'entries', 'entries', 'entries', 'hardState', 'truncate', 'install', 'tombstone'),
  back: fc.nat(3),
  count: fc.integer({ min: 1, max: 4 }),
  bytes: fc.oneof(fc.nat(40), fc.nat(9000)),
})
const changes = fc.array(change, { minLength: 1, maxLength: 4 })
const step: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom(
    'append',
    'append',
    'append',
    'append',
    'restart',
    'powerCut',
    'killInFlight',
    'powerCutInFlight',
  ),
  changes,
})

let term = 0

/** Turns a change into an item that is legal now, and applies it to the model. */
function perform(model: Map<number, RangeModel>, { range, kind, back, count, bytes }: Change): WalItem {
  const old = model.get(range) ?? { entries: [], hardState: null, truncated: null }
  const truncated = old.truncated?.index ?? 0
  const last = truncated + old.entries.length
  term += 1
  if (kind === 'hardState') {
    const state = hardState(term, count === 1 ? null : count, last)
    model.set(range, { ...old, hardState: state })
    return hardStateItem(range, state)
  }
  if (kind === 'tombstone') {
    model.delete(range)
    return tombstoneItem(range, 1)
  }
  if (kind === 'install') {
    // A snapshot of another history: no existing entry follows it.
    const point = { index: Math.max(truncated, last + 2 - back), term }
    model.set(range, { ...old, entries: [], truncated: point })
    return checkpointItem(range, point)
  }
  if (kind === 'truncate') {
    const index = Math.max(truncated, last - back)
    const point = { index, term: old.entries[index - truncated - 1]?.term ?? old.truncated?.term ?? 0 }
    model.set(range, { ...old, entries: old.entries.slice(index - truncated), truncated: point })
    return checkpointItem(range, point)
  }
  const first = Math.max(truncated, last - back) + 1
  const entries = Array.from({ length: count }, (_, i): Entry => {
    const made = entry(first + i, term, `${term}.${i} `.repeat(1 + bytes / 8))
    return i === back ? { ...made, kind: 'configuration' } : made
  })
  model.set(range, { ...old, entries: [...old.entries.slice(0, first - truncated - 1), ...entries] })
  return entriesItem(range, entries)
}

function expectSame(wal: Wal, model: Model): void {
  const found = contentsOf(wal).ranges.map((range) => ({
    range: range.range,
    hardState: range.hardState,
    truncated: range.checkpoint?.truncated ?? null,
    last: [range.lastIndex, range.lastTerm],
    entries: range.entries,
    configurations: range.configurations,
    lost: [...range.corruptIndexes, range.hasLostData],
  }))
  const expected = [...model]
    .sort(([a], [b]) => a - b)
    .map(([range, { entries, hardState: state, truncated }]) => ({
      range,
      hardState: state ?? hardState(0, null, 0),
      truncated,
      last: [entries.at(-1)?.index ?? truncated?.index ?? 0, entries.at(-1)?.term ?? truncated?.term ?? 0],
      entries: entries.map((one) => ({ ...one, payload: text(one.payload) })),
      configurations: entries.filter((one) => one.kind === 'configuration').map(({ index }) => index),
      lost: [false],
    }))
  expect(found).toEqual(expected)
}

/** Whether the state recovered from the WAL equals the model. */
function matchesModel(wal: Wal, model: Model): boolean {
  try {
    expectSame(wal, model)
    return true
  } catch {
    return false
  }
}

/** With this lookahead, about every second batch must first raise the size limit. */
const limits = withSegments(40 * 1024, 4 * 1024)
// The full volume takes minutes on a busy machine.
vi.setConfig({ testTimeout: 600_000 })

class Run {
  readonly #files: MemoryFiles
  #wal: Wal
  #model: Model = new Map()

  constructor(files: MemoryFiles, wal: Wal) {
    this.#files = files
    this.#wal = wal
  }

  async perform({ kind, changes }: Step): Promise<void> {
    if (kind === 'append') return this.#append(changes)
    if (kind === 'restart') return this.#reopen(() => this.#files.kill())
    if (kind === 'powerCut') return this.#reopen(() => this.#files.crash())
    const next = new Map(this.#model)
    const items = changes.map((one) => perform(next, one))
    this.#wal.append(items, () => expect.unreachable('an append was acknowledged after the crash'))
    // The batch may still be waiting for a segment, so that nothing of it was written: this is a valid case too.
    if (kind === 'killInFlight') this.#files.kill()
    else this.#files.crash()
    this.#wal = await openTestWal(this.#files.mount(), limits)
    if (matchesModel(this.#wal, next)) this.#model = next
    else expectSame(this.#wal, this.#model)
    // Opening has made everything durable that it found: a power cut directly afterwards must change nothing.
    await this.#reopen(() => this.#files.crash())
  }

  async #append(changes: readonly Change[]): Promise<void> {
    const next = new Map(this.#model)
    const items = changes.map((one) => perform(next, one))
    await append(this.#wal, items)
    this.#model = next
    for (const [range, { entries }] of next) {
      if (entries.length === 0) continue
      expect(readAll(this.#wal, range, entries[0]!.index, entries.at(-1)!.index)).toEqual(entries)
      expect(this.#wal.reader(rangeId(range)).term(entries.at(-1)!.index)).toBe(entries.at(-1)!.term)
    }
  }

  async #reopen(end: () => void): Promise<void> {
    end()
    this.#wal = await openTestWal(this.#files.mount(), limits)
    expectSame(this.#wal, this.#model)
  }
}

describe('the WAL, compared with a model', () => {
  it(
    'keeps acknowledged batches through restarts, kills and power cuts, and applies the others atomically or not at all',
    async () => {
      await fc.assert(
        fc.property(fc.array(step, { minLength: 1, maxLength: 40 }), fc.integer(), async (steps, seed) => {
          term = 0
          const files = memoryFiles(seed)
          const run = new Run(files, await openTestWal(files.mount(), limits))
          for (const one of steps) await run.perform(one)
        }),
        times(60, 7),
      )
    },
    PROPERTY_MS_MAX,
  )
})
