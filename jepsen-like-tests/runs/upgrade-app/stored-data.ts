// What the old build stores outside of apps, and how the new build checks it.
import assert from 'node:assert/strict'
import type { Holdfast } from '../../../src/client/index.js'
import type { Environment } from '../../cluster/environment.js'
import { becomes, type Caller, collect } from './caller.js'
import type { Installation } from './installation.js'

const PASSWORD = 'correct horse battery'
const CUSTOMERS = 30
const DATA = ['"work",*', '"$table","customers",*'].flatMap((keys) => [`read:[${keys}]`, `write:[${keys}]`])

/** The permissions that the old release's guides ask for. They must be enough after the upgrade too. */
const ROLES = {
  runner: ['runner:*'],
  ci: ['deploy:shop'],
  saver: ['backup'],
  shop: ['host:shop', ...DATA],
  site: ['host:site', ...DATA],
  backend: ['call:shop/*', 'view:shop/*', 'repair:shop/*', ...DATA],
}

export async function createUsers({ auth }: Holdfast): Promise<void> {
  await Promise.all(Object.entries(ROLES).map(([name, permissions]) => auth.putRole(name, permissions)))
  await Promise.all([
    ...Object.keys(ROLES).map((name) => auth.putUser(name, { roles: [name] })),
    auth.putUser('ann', { roles: ['backend'], password: PASSWORD }),
  ])
}

export async function checkLogin(environment: Environment, installation: Installation): Promise<void> {
  const db = await environment.connect(installation, 'client', { user: 'ann', password: PASSWORD })
  try {
    await db.put(['work', 'login'], true)
    await assert.rejects(db.put('elsewhere', true), { code: 'PERMISSION_DENIED' })
  } finally {
    await db.close()
  }
}

/** Returns the deadline of a key that outlives the test. */
export async function writeRows({ db, installation }: Caller): Promise<number> {
  const customers = installation.definitions.customers.in(db)
  for (let n = 0; n < CUSTOMERS; n++)
    await customers.insert({ id: `c${n}`, email: `${n}@example.com`, city: n % 3 === 0 ? 'Oslo' : 'Pune' })
  await db.put(['work', 'ttl', 'short'], true, { ttl: '15s' })
  await db.put(['work', 'ttl', 'long'], true, { ttl: '1d' })
  return (await db.getEntry(['work', 'ttl', 'long']))!.expiresAt!
}

export async function checkTable({ db, installation }: Caller): Promise<void> {
  const customers = installation.definitions.customers.in(db)
  const inOslo = async () => (await collect(customers.index.byCity.scan({ prefix: ['Oslo'] }))).length
  assert.equal(await inOslo(), CUSTOMERS / 3)
  assert.equal((await customers.index.byEmail.get(['7@example.com']))?.id, 'c7')
  await assert.rejects(customers.insert({ id: 'twin', email: '7@example.com', city: 'Oslo' }), { index: 'byEmail' })
  await customers.update(['c0'], (row) => ({ ...row, city: 'Lima' }))
  assert.equal(await inOslo(), CUSTOMERS / 3 - 1)
  await customers.update(['c0'], (row) => ({ ...row, city: 'Oslo' }))
}

export async function checkTtls({ db }: Caller, expiresAt: number): Promise<void> {
  assert.equal((await db.getEntry(['work', 'ttl', 'long']))?.expiresAt, expiresAt)
  await becomes(() => db.get(['work', 'ttl', 'short']), undefined)
}

/** Checks that `often` still starts each occurrence once, and that `yearly` is still paused. */
export async function checkSchedules(caller: Caller): Promise<void> {
  const ticks = async () => {
    const { state } = await caller.account('ticks').stateAt()
    return [...(state as { byNote: Map<string, number> }).byNote.values()]
  }
  const before = (await ticks()).length
  await becomes(async () => (await ticks()).length > before, true)
  assert.deepEqual(new Set(await ticks()), new Set([1]))
  assert.equal((await caller.app.schedule('often').status()).failed, 0)
  assert.equal((await caller.app.schedule('yearly').status()).isPaused, true)
}

const LARGE_VALUE = 'holdfast'.repeat(300_000)

export async function writeBucket({ db }: Caller): Promise<void> {
  await db.bucket(['work', 'files']).put(['large'], LARGE_VALUE)
}

export async function checkBucket({ db }: Caller): Promise<void> {
  assert.ok((await db.bucket(['work', 'files']).get(['large'])) === LARGE_VALUE, 'the value has changed')
}
