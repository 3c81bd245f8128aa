import { beforeAll, describe, expect, it } from 'vitest'
import { type Holdfast, outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const cluster = new SimCluster({ seed: 1 })
let queues = 0
beforeAll(() => cluster.start())

interface Case {
  readonly stored: readonly number[]
  readonly limit: number
  /** What the transaction deletes and puts before its scan. */
  readonly deleted?: readonly number[]
  readonly put?: readonly number[]
  /** What another call puts or deletes after the first scan. */
  readonly change: { readonly put: number } | { readonly delete: number }
  /** The rows that each attempt sees. */
  readonly seen: readonly (readonly number[])[]
}

const NO_CONFLICT: [string, Case][] = [
  ['an append behind the only row', { stored: [2], limit: 1, change: { put: 3 }, seen: [[2]] }],
  ['an insert before the next row', { stored: [2, 6], limit: 1, change: { put: 3 }, seen: [[2]] }],
  ['an append after its own delete', { stored: [2, 4], deleted: [2], limit: 1, change: { put: 5 }, seen: [[4]] }],
  [
    'a change to a row that was fetched only because of its own delete',
    { stored: [2, 4, 6], deleted: [6], limit: 1, change: { put: 4 }, seen: [[2]] },
  ],
  ['a change behind its own put', { stored: [4], put: [2], limit: 1, change: { delete: 4 }, seen: [[2]] }],
]

const CONFLICT: [string, Case][] = [
  ['a phantom before the first row', { stored: [2], limit: 1, change: { put: 1 }, seen: [[2], [1]] }],
  [
    'a phantom between its rows',
    {
      stored: [2, 4],
      limit: 2,
      change: { put: 3 },
      seen: [
        [2, 4],
        [2, 3],
      ],
    },
  ],
  ['a change to its last row', { stored: [2, 4], limit: 1, change: { put: 2 }, seen: [[2], [2]] }],
  ['a delete of its last row', { stored: [2, 4], limit: 1, change: { delete: 2 }, seen: [[2], [4]] }],
  ['an append, if it has not reached the limit', { stored: [2], limit: 2, change: { put: 3 }, seen: [[2], [2, 3]] }],
  ['a phantom behind its own delete', { stored: [2, 4], deleted: [2], limit: 1, change: { put: 3 }, seen: [[4], [3]] }],
  [
    'an append, if it has deleted the only row',
    { stored: [2], deleted: [2], limit: 1, change: { put: 3 }, seen: [[], [3]] },
  ],
  ['a phantom before its own put', { stored: [], put: [2], limit: 1, change: { put: 1 }, seen: [[2], [1]] }],
]

interface Variant {
  readonly reverse: boolean
  /** Whether the transaction reads a newer key before its commit, which makes it repeat the scan. */
  readonly readsAgain: boolean
}

const VARIANTS: Variant[] = [false, true].flatMap((reverse) =>
  [false, true].map((readsAgain) => ({ reverse, readsAgain })),
)

/** Runs a case in a queue of its own, and returns the rows that each attempt saw. A reverse queue has negated keys. */
async function attemptsOf(
  db: Holdfast,
  { stored, limit, deleted = [], put = [], change }: Case,
  { reverse, readsAgain }: Variant,
) {
  const prefix = ['queue', queues++]
  const keyOf = (position: number) => [...prefix, reverse ? -position : position]
  for (const position of stored) await db.put(keyOf(position), position)
  const interfere = async () => {
    if ('put' in change) await db.put(keyOf(change.put), change.put)
    else await db.delete(keyOf(change.delete))
    await db.put(['newer', ...prefix], 1)
  }
  const seen: unknown[][] = []
  await db.transaction(async (tx: Transaction) => {
    for (const position of deleted) tx.delete(keyOf(position))
    for (const position of put) tx.put(keyOf(position), position)
    const rows: unknown[] = []
    for await (const { value } of tx.scan({ prefix, limit, reverse })) rows.push(value)
    seen.push(rows)
    if (tx.attempt === 1) await outsideTransaction(interfere)
    if (readsAgain) await tx.get(['newer', ...prefix])
    tx.put(['result', ...prefix], rows)
  })
  return seen
}

describe.each(VARIANTS)('a scan with a limit in a transaction (%o)', (variant) => {
  it.each(NO_CONFLICT)('does not conflict with %s', async (_, each) => {
    expect(await cluster.run(() => attemptsOf(cluster.client(), each, variant))).toEqual(each.seen)
  })

  it.each(CONFLICT)('conflicts with %s', async (_, each) => {
    expect(await cluster.run(() => attemptsOf(cluster.client(), each, variant))).toEqual(each.seen)
  })
})

it('a scan in a transaction can end at a key of the maximum length', () =>
  cluster.run(async () => {
    const db = cluster.client()
    const key = 'x'.repeat(4_092)
    await db.put(key, 1)
    await db.transaction(async (tx) => {
      for await (const row of tx.scan({ prefix: 'x', limit: 1 })) tx.delete(row.key)
    })
    expect(await db.get(key)).toBeUndefined()
  }))
