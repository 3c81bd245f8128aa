import { describe, expect, it } from 'vitest'
import { outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { onThreeRanges } from './three-ranges.js'

const BURST = 60
/** The burst exceeds the client's admission limit, as thousands of transactions exceed the real one. */
const OPTIONS = { nodes: 1, limits: { clientRequestsInFlightMax: 16 } }

async function update(tx: Transaction): Promise<void> {
  tx.put('q', ((await tx.get<number>('q')) ?? 0) + 1)
}

describe("a burst of one client's transactions", () => {
  it.each<[string, { maxAttempts: number; timeout: number }, (tx: Transaction, n: number) => unknown]>([
    ['updates one key', { maxAttempts: 5, timeout: 900 }, update],
    ['shares a counter', { maxAttempts: 1, timeout: 100 }, (tx, n) => [tx.put(`a${n}`, 1), tx.increment('q')]],
    ['shares counters in two ranges', { maxAttempts: 1, timeout: 900 }, (tx) => [tx.increment('a'), tx.increment('q')]],
  ])('that %s commits within %o', (_, options, run) =>
    onThreeRanges(async ({ db }) => {
      await db.getMany(['a', 'q'])
      await Promise.all(Array.from({ length: BURST }, (_, n) => db.transaction((tx) => run(tx, n), options)))
      expect(await db.get('q')).toBe(BURST)
    }, OPTIONS)(),
  )

  it(
    'is not held up for long by a callback that hangs, and ends at once when the client closes',
    onThreeRanges(async ({ db, other, sleep }) => {
      let hanging = 0
      const run = async (tx: Transaction) => {
        if (tx.attempt === 3) await new Promise(() => hanging++)
        await update(tx)
        await outsideTransaction(() => other.increment('q'))
      }
      const codes = Promise.all(Array.from({ length: 4 }, () => db.transaction(run).catch(({ code }) => code)))
      await sleep(3_900)
      expect(hanging).toBe(2)
      await db.close()
      expect(await Promise.race([codes, sleep(1)])).toEqual(Array(4).fill('CANCELLED'))
    }, OPTIONS),
  )
})
