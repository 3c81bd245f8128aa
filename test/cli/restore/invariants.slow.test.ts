// Every tool that writes plain keys, against every kind of row that has an invariant. docs/reference/store.md has the rule.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { keys, shardNumber } from '../../../src/app/model/entity/rows.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import type { TupleElement } from '../../../src/common/base/tuple.js'
import { HOSTILE_VALUES } from '../../support/hostile-msgpack.js'
import { type RunningShop, startShop } from './shop.js'
import { addTenant, intact, readTenant, userOf, users } from './tenants.js'

type Tuple = readonly TupleElement[]

let shop: RunningShop
let upload = ''
let exported: string[] = []
beforeAll(async () => {
  shop = await startShop()
  await addTenant(shop, 'acme')
  upload = (await shop.db.get<{ id: string }>(ROWS["a bucket's head"]()))!.id
  exported = (await shop.holdfast('export')).out.trim().split('\n')
})
afterAll(() => shop.stop())

const TABLE_ROWS = {
  "a table's row": () => ['$table', 'users', 'row', 'acme', 0],
  'a unique entry': () => ['$table', 'users', 'index', 1, userOf('acme', 0).email],
  'an index entry': () => ['$table', 'users', 'index', 2, 'acme', userOf('acme', 0).joined.getTime(), 'acme', 0],
  "a table's definition": () => ['$table', 'users', 'schema'],
}
const ROWS = {
  ...TABLE_ROWS,
  "a bucket's head": () => ['files', 'heads', 'string', 'acme/catalog.csv'],
  "a bucket's part": () => ['files', 'parts', upload, 1],
  "a bucket's upload record": () => ['files', 'uploads', upload],
  "an entity's commit": () =>
    keys.commit({ shard: { app: 'shop', type: 'cart', number: shardNumber('acme:ann', 4) }, id: 'acme:ann' }, 3),
  "an app's registry": () => keys.entityTypes('shop', 'cart'),
}

const DELETING_COMMANDS = ['delete KEY', 'delete --prefix KEY', 'expire KEY 1ms']
const COMMANDS = ['put KEY 1', 'increment KEY', 'lock KEY --wait 0 -- true', 'import', ...DELETING_COMMANDS]

function run(command: string, key: Tuple) {
  return shop.holdfast(
    command.replace('KEY', () => JSON.stringify(key)),
    JSON.stringify({ key, value: 1 }),
  )
}

const SDK_CALLS: Record<string, (key: Tuple) => Promise<unknown>> = {
  put: (key) => shop.db.put(key, 1),
  'put with raw': (key) => shop.db.put(key, Uint8Array.of(1), { raw: true }),
  delete: (key) => shop.db.delete(key),
  deleteRange: (prefix) => shop.db.deleteRange({ prefix }),
  expire: (key) => shop.db.expire(key, 1),
  increment: (key) => shop.db.increment(key),
  batch: (key) => shop.db.batch([{ delete: key }]),
  transaction: (key) => shop.db.transaction((tx) => tx.put(key, 1)),
  tryLock: (key) => shop.db.tryLock(key),
}

describe.each(Object.entries(ROWS))('%s', (name, keyOf) => {
  const refused = COMMANDS.filter((command) => name !== "a bucket's head" || !DELETING_COMMANDS.includes(command))

  it.each(refused)('is left alone by holdfast %s, which says so', async (command) => {
    const { version } = (await shop.db.getEntry(keyOf()))!
    const { err } = await run(command, keyOf())
    expect(err).toMatch(
      command === 'import' ? /line 1: .*INVALID_ARGUMENT|skipped 1 / : /belongs to an? (table|bucket|app)/,
    )
    expect(await shop.db.getEntry(keyOf())).toMatchObject({ version })
  })
})

describe("an app's wake key, in which a user has stored an exponentially large value", () => {
  const key = deployKeys.wake('shop')
  beforeEach(async () => {
    await shop.db.put(key, HOSTILE_VALUES['shared references beside a Set'], { raw: true, codec: 'msgpack' })
  })

  it('is deleted by holdfast delete', async () => {
    await run('delete KEY', key)
    expect(await shop.db.getEntry(key, { raw: true })).toBeUndefined()
  })

  it('is left alone by holdfast put, which says so', async () => {
    expect((await run('put KEY 1', key)).err).toContain('belongs to an app')
  })
})

describe.each(Object.entries(TABLE_ROWS))('%s', (_, keyOf) => {
  it.each(Object.entries(SDK_CALLS))('is refused by db.%s', (_, call) =>
    expect(call(keyOf())).rejects.toThrow('would bypass its indexes'),
  )
})

it.each(DELETING_COMMANDS)("holdfast %s on a bucket's head deletes the value like the bucket does", async (command) => {
  const bucket = shop.db.bucket(['drafts'])
  await bucket.put('a', 'x'.repeat(300_000))
  await run(command, ['drafts', 'heads', 'string', 'a'])
  await expect.poll(() => bucket.stat('a')).toBeUndefined()
  await bucket.sweep()
  expect(await shop.db.count({ prefix: ['drafts', 'parts'] })).toBe(0)
})

it.each([
  '--prefix ["files","parts"]',
  '--start ["files","sweeper"] --end ["zebra"]',
  '--prefix ["$table","users","index"]',
  '--start ["$table"] --end ["$table","users","j"]',
  '--prefix [["$app","shop"]]',
])('delete %s is refused, because it selects a part of a whole', async (span) => {
  expect((await shop.holdfast(`delete ${span}`)).err).toContain('belongs to')
})

it.each(COMMANDS)('holdfast %s accepts a key that only looks like one of a bucket', async (command) => {
  const key = ['cars', COMMANDS.indexOf(command), 'parts', '507f1f77bcf86cd799439011', 0]
  if (!command.startsWith('lock')) await shop.db.put(key, 7)
  expect(await run(command, key)).toMatchObject({ exit: 0 })
})

describe('an import', () => {
  const importLines = (pattern: RegExp) =>
    shop.holdfast('import', exported.filter((line) => pattern.test(line)).join('\n'))

  it('of a whole export creates tables and buckets again, and can be repeated', async () => {
    for (const prefix of ['["$table","users"]', '["files"]'])
      expect(await shop.holdfast(`delete --prefix ${prefix}`)).toMatchObject({ exit: 0 })
    for (const _ of ['first', 'again']) expect(await importLines(/./)).toMatchObject({ exit: 0 })
    await shop.db.bucket(['files']).sweep()
    expect(await readTenant(shop, 'acme')).toEqual(intact('acme'))
  })

  it('of a filtered row writes its unique entry', async () => {
    await users.in(shop.db).delete(['acme', 0])
    await importLines(/"row","acme",0/)
    await expect(users.in(shop.db).insert({ ...userOf('acme', 0), id: 9 })).rejects.toThrow('unique index byEmail')
  })

  it.each([
    ['a taken unique value', { value: { tenant: 'acme', id: 9, email: 'ann@acme.example' } }, 'unique index byEmail'],
    ['the wrong key', { value: { tenant: 'acme', id: 8 } }, 'has the key fields'],
    ['a TTL', { value: { tenant: 'acme', id: 9 }, expiresAt: 4e12 }, 'a table has no TTLs'],
    ['no table', { key: ['$table', 'guests', 'row', 9], value: { id: 9 } }, 'call its migrate() first'],
  ])('refuses a row with %s', async (_, fields, message) => {
    const row = { key: ['$table', 'users', 'row', 'acme', 9], ...fields }
    expect((await shop.holdfast('import', JSON.stringify(row))).err).toContain(message)
    expect(await shop.db.get(row.key)).toBeUndefined()
  })

  it.each([
    ['its parts', /"heads"/],
    ['its first part', /"heads"|"parts","\w+",1/],
    ['its last part', /"heads"|"parts","\w+",0/],
  ])('refuses a large value without %s', async (_, pattern) => {
    expect((await importLines(pattern)).err).toContain('is incomplete, and was not stored')
    expect(await readTenant(shop, 'acme')).toEqual(intact('acme'))
  })

  it('does not revive a lock', async () => {
    const lock = await shop.db.lock('leader')
    const { out } = await shop.holdfast('export --key-type raw')
    await lock.release()
    expect((await shop.holdfast('import', out)).err).toContain('skipped 1 ')
    expect(await shop.db.get('leader')).toBeUndefined()
  })
})

it('an export says that it leaves out apps', async () => {
  const { out, err } = await shop.holdfast('export')
  expect(out.includes('$app')).toBe(false)
  expect(err).toContain('apps are left out')
})
