import { equal } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import type { Holdfast } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { burst, type Scenario } from './mix.js'

const KEYS = 5_000
const VALUE = randomBytes(256)
const FILE = randomBytes(100_000)

const users = table('users', {
  schema: z.object({ id: z.number(), email: z.string() }),
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true } },
})

export async function storeScenarios(db: Holdfast): Promise<Scenario[]> {
  await users.migrate(db)
  // Transfers span two ranges, and the queue has its ranges to itself.
  for (const key of ['credit', 'debit', 'queue', 'rest']) await db.cluster.split([key])
  const keyOf = (n: number) => ['key', n % KEYS]
  return [
    burst('puts', 100, (n) => db.put(keyOf(n), VALUE)),
    burst('gets', 250, (n) => db.get(keyOf(7 * n))),
    {
      name: 'scan',
      weight: 100,
      operations: 1,
      run: (n) => db.scanPage({ start: keyOf(n), end: ['key', KEYS], limit: 10 }),
    },
    burst('puts with a TTL', 10, (n) => db.put(['login', n], VALUE, { ttl: '2s' })),
    { name: 'transaction', weight: 50, operations: 1, run: (n) => transfer(db, n) },
    { name: 'watch', weight: 20, operations: 3, run: (n) => watchKey(db, n) },
    { name: 'lock', weight: 20, operations: 2, run: async (n) => (await db.lock(['lock', n >> 1])).release() },
    { name: 'table row', weight: 20, operations: 3, run: (n) => useRow(db, n) },
    { name: 'bucket file', weight: 2, operations: 3, run: (n) => useFile(db, n) },
    ...queueScenarios(db),
  ]
}

/** The tail of the queue keeps splitting, and the nodes merge the drained ranges behind it. */
function queueScenarios(db: Holdfast): Scenario[] {
  let tail = 0
  const passItem = async (n: number) => {
    tail = n
    await db.put(['queue', n], VALUE)
    await db.delete(['queue', n])
  }
  return [
    { name: 'queue item', weight: 300, operations: 2, run: passItem },
    { name: 'split', weight: 1, operations: 1, run: () => db.cluster.split(['queue', tail]) },
  ]
}

function transfer(db: Holdfast, n: number): Promise<void> {
  const account = n % 100
  return db.transaction(async (tx) => {
    const balance = (await tx.get<number>(['debit', account])) ?? 0
    tx.put(['debit', account], balance - 1)
    tx.increment(['credit', account])
  })
}

async function watchKey(db: Holdfast, n: number): Promise<void> {
  const key = ['mail', n, 'body']
  await db.put(key, n)
  for await (const { changes } of db.watch({ prefix: ['mail', n], from: { snapshot: true } })) {
    if (changes.some(({ deleted }) => deleted)) return
    if (changes.length > 0) await db.delete(key)
  }
}

async function useRow(db: Holdfast, id: number): Promise<void> {
  const rows = users.in(db)
  const email = `user${id}@example.com`
  await rows.insert({ id, email })
  equal((await rows.index.byEmail.get([email]))?.id, id)
  await rows.delete([id])
}

async function useFile(db: Holdfast, n: number): Promise<void> {
  const files = db.bucket(['files'])
  await files.put([n], FILE)
  equal((await files.get<Uint8Array>([n]))?.length, FILE.length)
  await files.delete([n])
}
