import { describe, expect, it } from 'vitest'
import { type BatchOperation, type Holdfast, outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { onThreeRanges, putAll, show } from './three-ranges.js'

type Program = (db: Holdfast, other: Holdfast) => Promise<unknown>

const insert = (put: string): BatchOperation => ({ put, value: 1, ifAbsent: true })
const batch =
  (...operations: BatchOperation[]): Program =>
  (db) =>
    db.batch(operations, { returnCurrent: true })
const transaction =
  (run: (tx: Transaction, other: Holdfast) => unknown): Program =>
  (db, other) =>
    db.transaction((tx) => run(tx, other))
const failedOn = (...keys: string[]) => ({
  message: expect.stringContaining(`"${keys[0]}" has version`),
  failed: keys.map((key) => ({ key })),
})

const programs: [string, Program, object][] = [
  [
    'a batch reports all failed conditions in order',
    batch(...['a', 'q', 'i', 'b', 'r'].map(insert)),
    { ...failedOn('a', 'q', 'i', 'r'), current: { value: 'A' } },
  ],
  [
    'a batch reports a failed check that precedes its writes first',
    batch({ check: 'r', ifAbsent: true }, insert('a'), insert('i')),
    failedOn('r', 'a', 'i'),
  ],
  ['a failed condition hides an invalid increment', batch(insert('a'), { increment: 'q', by: 1 }), failedOn('a')],
  [
    'a transaction reports all failed guards',
    transaction((tx) => {
      for (const check of ['a', 'q']) tx.check({ check, ifAbsent: true })
    }),
    failedOn('a', 'q'),
  ],
  [
    'a transaction is retried if a stale read led to an invalid increment',
    transaction(async (tx, other) => {
      tx.put('b', 1)
      if ((await tx.get('c')) === undefined) tx.increment('s')
      if (tx.attempt === 1) await outsideTransaction(() => putAll(other, { c: 'closed', s: 'closed' }))
      return tx.attempt
    }),
    { result: 2 },
  ],
  [
    'a scan of several pages counts as one of the 1,000 reads',
    transaction(async (tx) => {
      await tx.getMany(Array.from({ length: 999 }, (_, n) => `${'aq'[n % 2]}${n}`))
      tx.put('b', await show(tx.scan()))
      return tx.attempt
    }),
    { result: 1 },
  ],
]

describe.each([
  ['one range', { splitAt: [] }],
  ['three ranges', {}],
])('in %s', (_, layout) => {
  it.each(programs)('%s', (_, program, expected) =>
    onThreeRanges(
      async ({ db, other }) => {
        await putAll(db, { a: 'A', i: 'I', q: 'Q', r: 'R' })
        const outcome = await program(db, other).then(
          (result) => ({ result }),
          (error) => error,
        )
        expect(outcome).toMatchObject(expected)
        // A lock that was left behind would block this for a second.
        await db.deleteRange({ keyType: 'all', timeout: 200 })
      },
      { nodes: 1, ...layout },
    )(),
  )
})
