import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { type Fixture, failure, onThreeRanges, putAll, show } from './three-ranges.js'

const onOneNode = (body: (fixture: Fixture) => Promise<void>) => onThreeRanges(body, { nodes: 1 })

describe('a transaction', () => {
  it(
    'is not changed through the bytes that it returns',
    onOneNode(async ({ db }) => {
      const large = new Uint8Array(10_000)
      await db.put('a', large, { codec: 'bytes' })
      const seen = await db.transaction(async (tx) => {
        tx.put('b', large, { codec: 'bytes' })
        for (const value of await tx.getMany<Uint8Array>(['a', 'b'])) value!.fill(1)
        for await (const { value } of tx.scan<Uint8Array>()) value.fill(2)
        return tx.get<Uint8Array>('a')
      })
      expect([seen![0], (await db.get<Uint8Array>('b'))![0]]).toEqual([0, 0])
    }),
  )

  it(
    'writes nothing if a deleteRange that was not awaited fails, or races with another call',
    onOneNode(async ({ db, sleep }) => {
      await putAll(db, { a1: 1 })
      const cases: [string, (tx: Transaction) => unknown, string][] = [
        ['', (tx) => tx.put('b', 2), 'non-empty prefix'],
        ['a', (tx) => tx.put('a1', 2), 'await deleteRange'],
        ['a', (tx) => tx.get('a1'), 'await deleteRange'],
        ['a', (tx) => show(tx.scan()), 'await deleteRange'],
      ]
      for (const [prefix, next, text] of cases) {
        const run = async (tx: Transaction) => {
          void tx.deleteRange({ prefix })
          await Promise.all([next(tx), sleep(50)])
        }
        await expect(db.transaction(run)).rejects.toMatchObject(failure('INVALID_ARGUMENT', text))
      }
      expect(await show(db.scan())).toBe('a1=1')
      const deletions = (tx: Transaction) => Promise.all(['a', 'b'].map((prefix) => tx.deleteRange({ prefix })))
      expect(await db.transaction(deletions)).toEqual([1, 0])
    }),
  )

  it(
    'points at its own callback if that writes a key that it has read',
    onOneNode(async ({ db }) => {
      for (const write of [() => db.put('a', 1), () => db.transaction((inner) => inner.put('a', 1))]) {
        const run = async (tx: Transaction) => {
          await tx.get('a')
          await outsideTransaction<Promise<unknown>>(write)
          tx.put('b', 1)
        }
        const hint = 'write this key only through tx'
        await expect(db.transaction(run, { timeout: '8s' })).rejects.toMatchObject(failure('CONFLICT', hint))
        await expect(db.transaction(run, { timeout: '2s' })).rejects.toThrow(hint)
      }
    }),
  )

  it(
    'reports a callback that hangs in a retry as such',
    onOneNode(async ({ db, other }) => {
      const run = async (tx: Transaction) => {
        await tx.get('a')
        tx.put('b', await (tx.attempt === 1 ? outsideTransaction(() => other.increment('a')) : new Promise(() => {})))
      }
      const error = failure('DEADLINE_EXCEEDED', 'did not finish')
      await expect(db.transaction(run, { timeout: '3s' })).rejects.toMatchObject(error)
    }),
  )

  it(
    'revalidates its earlier gets with one call, and without their values',
    onOneNode(async ({ db, other }) => {
      const gets = vi.spyOn(HoldfastClient.coreOf(db)!, 'get')
      const run = async (tx: Transaction) => {
        for (let n = 0; n < 20; n++) {
          await outsideTransaction(() => other.put(`a${n}`, 'x', { codec: 'utf8' }))
          await tx.get(`a${n}`)
        }
      }
      await db.transaction(run, { maxAttempts: 1 })
      const rows = (await Promise.all(gets.mock.results.map(({ value }) => value))).flat()
      expect(gets.mock.calls.length).toBeLessThanOrEqual(40)
      expect(rows.filter(({ value }) => value.length > 0)).toHaveLength(20)
    }),
  )
})
