import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { simulate } from '../../../src/testing/simulate.js'
import { expensive } from '../../support/cases.js'

const users = table<{ id: number; email: string }>()('users', {
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true } },
})

/** A step such as '2a' gives row 2 the email 'a', and '2-' deletes it. The table starts as '1a 2b 3c'. */
function afterSteps(steps: string, check: (db: Holdfast, committed: Promise<void>) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 'unique', nodes: 1 })
  const { db } = cluster
  const run = (list: string) =>
    db.transaction(async (tx) => {
      for (const [digit, email] of list.split(' ').map((step) => [...step] as [string, string])) {
        const id = Number(digit)
        if (email === '-') await users.in(tx).delete([id])
        else if (!(await users.in(tx).update([id], () => ({ id, email })))) await users.in(tx).insert({ id, email })
      }
    })
  return cluster.run(async () => {
    await users.migrate(db)
    await run('1a 2b 3c')
    await check(db, run(steps))
  })
}

async function byEmail(db: Holdfast): Promise<string> {
  const { rows } = await users.in(db).index.byEmail.scanPage()
  const { entries } = await db.scanPage({ prefix: ['$table', 'users', 'index'] })
  expect([entries.length, (await users.in(db).scanPage()).rows.length]).toEqual([rows.length, rows.length])
  return rows.map(({ id, email }) => id + email).join(' ')
}

describe('a unique index is checked against the final state of a transaction', () => {
  expensive(it).each([
    ['a swap', '1b 2a', '2a 1b 3c'],
    ['a rotation', '1b 2c 3a', '3a 1b 2c'],
    ['a shift', '1b 2c 3d', '1b 2c 3d'],
    ['an insert before the delete of the old row', '4a 1-', '4a 2b 3c'],
    ['a duplicate that is changed back', '2a 2b', '1a 2b 3c'],
    ['a duplicate that is deleted', '4a 4-', '1a 2b 3c'],
    ['three rows with one value, of which the last keeps it', '2a 3a 1x 2y', '3a 1x 2y'],
    ['an owner that leaves and returns', '2a 1x 1a 2b', '1a 2b 3c'],
  ])('and allows %s', (_, steps, expected) =>
    afterSteps(steps, async (db, committed) => {
      await committed
      expect(await byEmail(db)).toBe(expected)
    }),
  )

  it.each([
    ['half a swap', '1b', [1], [2]],
    ['two new rows', '4x 5x', [5], [4]],
    ['three rows with one value, of which two keep it', '2a 3a 1x', [3], [2]],
    ['a duplicate beside a complete swap', '1b 2a 4c', [4], [3]],
  ])('and refuses %s', (_, steps, key, existingKey) =>
    afterSteps(steps, async (db, committed) => {
      await expect(committed).rejects.toMatchObject({
        name: 'UniqueViolationError',
        index: 'byEmail',
        key,
        existingKey,
      })
      expect(await byEmail(db)).toBe('1a 2b 3c')
    }),
  )
})
