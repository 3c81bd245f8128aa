import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { type EntityTypeRow, keys } from '../../../src/app/model/entity/rows.js'
import { connect } from '../../../src/client/index.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import { SAVED_RELEASES } from '../../support/saved-rows.js'
import { WAIT } from '../../support/wait.js'
import { CliHarness } from '../harness.js'
import { savedBackupOf } from './saved-backup.js'
import { type RunningShop, startShop } from './shop.js'
import { addTenant, Cart, deleteTenant, intact, readTenant, userOf, users } from './tenants.js'

/** The options for a saved backup, which is of another cluster. */
function fromOld(release: string): string {
  const [manifest] = readdirSync(join(savedBackupOf(release), 'manifests'))
  return `--backup-key none --from ${/[0-9a-f]{32}/.exec(manifest!)![0]}`
}
const folder = mkdtempSync(join(tmpdir(), 'holdfast-restore-'))
const location = join(folder, 'backups')
let shop: RunningShop
beforeAll(async () => {
  shop = await startShop()
})
afterAll(async () => {
  await shop.stop()
  rmSync(folder, { recursive: true })
})

const selectorsOf = (tenant: string) =>
  `--prefix ["settings","${tenant}"] --table users/["${tenant}"] --bucket ["files"]/${tenant}/ --entities cart/${tenant}:`
const restore = (...options: string[]) =>
  shop.holdfast(`backup restore-data ${location} --backup-key none ${options.join(' ')}`)

async function backUp(): Promise<string> {
  return ((await shop.holdfast(`backup create ${location} --json`)).json[0] as { time: string }).time
}

/** Returns the time of the backup before the loss. */
async function loseTenant(tenant: string): Promise<string> {
  await addTenant(shop, tenant)
  const time = await backUp()
  await deleteTenant(shop, tenant)
  return time
}

/** Runs the commands in a section of the guide. */
async function follow(heading: string, time = ''): Promise<void> {
  const section = readFileSync('docs/guides/backup.md', 'utf8').split(`\n## ${heading}\n`)[1]!.split('\n## ')[0]!
  const commands = [...section.replace(/\\\n +/g, '').matchAll(/^ *holdfast (.*?)( +#.*)?$/gm)]
  for (const [, command] of commands) {
    const line = command!
      .replaceAll("'", '')
      .replace('./backups', `${location} --backup-key none`)
      .replace('2027-01-31T12:00:00Z', time)
    const { exit, out, err } = await shop.holdfast(line)
    expect(exit, `${line}\n${out}${err}`).toBe(0)
  }
}

describe('the runbook', () => {
  it('brings back one tenant, and no other', async () => {
    await addTenant(shop, 'acme2')
    const time = await loseTenant('acme')
    await deleteTenant(shop, 'acme2')
    const other = await readTenant(shop, 'acme2')
    await backUp()
    await follow('Bringing back one tenant', time)
    await shop.db.bucket(['files']).sweep()
    expect(await readTenant(shop, 'acme')).toEqual(intact('acme'))
    expect(await readTenant(shop, 'acme2')).toEqual(other)
    await expect(users.in(shop.db).insert({ ...userOf('acme', 0), id: 9 })).rejects.toThrow('unique index byEmail')
  })

  it('brings back one entity from its history', async () => {
    const cart = shop.app.entity(Cart, 'acme:eve')
    for (const item of ['tea', 'jam', 'rum']) await cart.add(item)
    await shop.app.deleteEntity(Cart, 'acme:eve')
    await follow('Bringing back one entity')
    expect(await cart.query('items')).toEqual(Object.entries({ tea: 1, jam: 1 }))
    expect((await shop.holdfast('entity history cart/acme:eve')).out).toContain('state restored from revision 3')
  })
})

it('refuses the retry of a call that it has undone', async () => {
  const add = (item: string) => shop.app.entity(Cart, 'retry:ann').withOptions({ idempotencyKey: item }).add(item)
  await add('kept')
  await backUp()
  await add('undone')
  expect(await restore('--entities cart/retry: --overwrite')).toMatchObject({ exit: 0 })
  await add('kept')
  await expect(add('undone')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await shop.app.entity(Cart, 'retry:ann').query('items')).toEqual([['kept', 1]])
})

it.each(SAVED_RELEASES)('restores from a backup of Holdfast %s', async (release) => {
  expect(
    await shop.holdfast(`backup restore-data ${savedBackupOf(release)} ${fromOld(release)} ${selectorsOf('old')}`),
  ).toMatchObject({
    exit: 0,
  })
  expect(await readTenant(shop, 'old')).toEqual(intact('old'))
  await deleteTenant(shop, 'old')
})

it('writes nothing if the backup is corrupt', async () => {
  const corrupt = join(folder, 'corrupt')
  cpSync(savedBackupOf('0.7.0'), corrupt, { recursive: true })
  writeFileSync(join(corrupt, 'chunks', readdirSync(join(corrupt, 'chunks')).sort().at(-1)!), 'damaged')
  const result = await shop.holdfast(`backup restore-data ${corrupt} ${fromOld('0.7.0')} ${selectorsOf('old')}`)
  expect(result).toMatchObject({ out: '', err: expect.stringContaining('DATA_LOSS') })
})

it('a dry run changes nothing, and prints what the restore then does, including a unique violation', async () => {
  await loseTenant('dry')
  await users.in(shop.db).insert({ ...userOf('dry', 0), id: 9 })
  const before = await readTenant(shop, 'dry')
  const planned = await restore(selectorsOf('dry'), '--overwrite --dry-run')
  expect(await readTenant(shop, 'dry')).toEqual(before)
  const done = await restore(selectorsOf('dry'), '--overwrite')
  expect(done).toMatchObject({ exit: 1, out: planned.out.replace('dry run: ', '') })
  expect(done.out).toMatch(/conflict +users\/\["dry",0\] .*\["dry",9\].* unique index byEmail/)
  expect(await users.in(shop.db).get(['dry', 0])).toBeUndefined()
})

it('keeps newer data of every kind, unless told to overwrite it', async () => {
  await loseTenant('busy')
  await shop.db.put(['settings', 'busy', 'currency'], 'USD')
  await shop.db.bucket(['files']).put('busy/catalog.csv', 'sold out')
  await users.in(shop.db).insert({ ...userOf('busy', 0), email: 'new@busy.example' })
  await shop.app.entity(Cart, 'busy:ann').add('rum')
  expect((await restore(selectorsOf('busy'))).out).toContain('5 restored, 0 overwritten, 0 unchanged, 0 skipped, 4 in')
  expect((await restore(selectorsOf('busy'), '--overwrite')).out).toContain('0 restored, 4 overwritten, 5 unchanged')
  expect(await readTenant(shop, 'busy')).toEqual(intact('busy'))
  expect(await users.in(shop.db).index.byEmail.get(['new@busy.example'])).toBeUndefined()
})

it('continues after an interruption, and then has nothing left to do', async () => {
  await loseTenant('cut')
  const failing = new CliHarness(async () => {
    const db = await connect({ endpoints: shop.endpoints })
    vi.spyOn(db, 'transaction').mockRejectedValueOnce(new HoldfastError('UNAVAILABLE', 'the network is down'))
    return db
  })
  const stopped = await failing.run(
    `backup restore-data ${location} --backup-key none ${selectorsOf('cut')}`.split(' '),
  )
  expect(stopped).toMatchObject({ exit: 3, err: expect.stringContaining('Run the command again') })
  expect((await restore(selectorsOf('cut'))).out).toContain('6 restored, 0 overwritten, 3 unchanged')
  expect((await restore(selectorsOf('cut'), '--overwrite')).out).toMatch(/^0 restored, 0 overwritten, 9 unchanged/)
  expect(await readTenant(shop, 'cut')).toEqual(intact('cut'))
})

it('restores entities while their app is paused', async () => {
  await loseTenant('held')
  expect(await shop.holdfast('app pause shop')).toMatchObject({ exit: 0 })
  expect(await restore(selectorsOf('held'))).toMatchObject({ exit: 0 })
  await shop.holdfast('app resume shop --yes')
  expect(await readTenant(shop, 'held')).toEqual(intact('held'))
})

it('leaves out an excluded user', async () => {
  await loseTenant('gone')
  await restore(selectorsOf('gone'), '--exclude cart/gone:ann --exclude users/["gone",0]')
  const { carts, byJoined } = intact('gone')
  expect(await readTenant(shop, 'gone')).toMatchObject({ carts: carts.with(0, []), byJoined: byJoined.slice(1) })
})

it('keeps the deadline of a key', async () => {
  await shop.db.put('login', 1, { ttl: '1h' })
  await backUp()
  await shop.db.delete('login')
  await restore('--prefix login')
  expect((await shop.db.getEntry('login'))!.expiresAt).toBeCloseTo(Date.now() + 3_600_000, -5)
})

it('skips a key whose TTL has passed', async () => {
  // On a busy machine, the key may expire before the backup has read it.
  await vi.waitFor(async () => {
    await shop.db.put('coupon', 1, { ttl: '500ms' })
    await backUp()
    expect(await shop.db.get('coupon')).toBe(1)
  }, WAIT)
  await expect.poll(() => shop.db.get('coupon')).toBeUndefined()
  expect((await restore('--prefix coupon')).out).toMatch(/^skipped +coupon .*TTL has passed/)
})

it('skips a lock', async () => {
  const lock = await shop.db.lock('leader', { ttl: '5m' })
  await backUp()
  await lock.release()
  expect((await restore('--prefix leader')).out).toMatch(/^skipped +leader .*is a lock/)
})

describe('a prefix without its separator', () => {
  const KEYS = ['corp/plan', 'corp2/plan', 'firm/plan', 'firm2/plan', 'item1', 'item2']

  beforeAll(async () => {
    for (const key of KEYS) await shop.db.put(key, 'old')
    await addTenant(shop, 'corp')
    await loseTenant('corp2')
    for (const key of KEYS) await shop.db.put(key, 'new')
  })

  it('overwrites the keys of its own tenant only', async () => {
    await restore('--prefix corp --overwrite')
    expect(await shop.db.getMany(['corp/plan', 'corp2/plan'])).toEqual(['old', 'new'])
  })

  it.each(['--entities cart/corp', '--bucket ["files"]/corp'])(
    '%s reports a longer name as a conflict',
    async (selector) => {
      const before = await readTenant(shop, 'corp2')
      expect(await restore(selector)).toMatchObject({
        exit: 1,
        out: expect.stringMatching(/corp2.*only a part of its name/),
      })
      expect(await readTenant(shop, 'corp2')).toEqual(before)
    },
  )

  it.each([
    ['another selector names them', '--prefix firm --prefix firm2'],
    ['it is no name itself', '--prefix item'],
  ])('restores longer names if %s', async (_, selectors) => {
    expect(await restore(selectors, '--overwrite')).toMatchObject({
      exit: 0,
      out: expect.stringContaining('2 overwritten'),
    })
  })
})

describe('a mistake restores nothing:', () => {
  beforeAll(async () => void (await loseTenant('typo')))

  it.each([
    ['--table users/["tpyo"]', 'matches nothing in the backup'],
    ['--entities cart/tpyo:', 'matches nothing in the backup'],
    ['--prefix ["$table","users","index"]', 'matches nothing in the backup'],
    ['--prefix ["files","parts"]', 'matches nothing in the backup'],
    ['--exclude cart/typo:anne', 'exactly as --dry-run prints it'],
    ['--entities carts', 'the entity type is'],
    ['--entities cart/', 'a prefix after the slash'],
    ['--table users/typo', 'a tuple, such as ["typo"]'],
    ['--prefix [["$app","shop","cart",0]]', 'use --entities'],
    ['--at 2001-01-01T00:00Z', 'not covered by any backup'],
  ])('%s', async (option, advice) => {
    expect((await restore('--prefix ["settings","typo"]', option)).err).toContain(advice)
    expect(await shop.db.count({ prefix: ['settings', 'typo'] })).toBe(0)
  })
})

it('warns in a dry run of erased keys, and of consumers that get no events', async () => {
  await loseTenant('warned')
  const key = keys.entityTypes('shop', 'totals')
  const consumer: EntityTypeRow = { category: 'consumer', source: 'cart', shards: 1, schemaVersion: 1, members: [] }
  await shop.db.put(key, consumer, { codec: 'msgpack' })
  const { err } = await restore(selectorsOf('warned'), '--dry-run')
  await shop.db.delete(key)
  expect(err).toContain('those of users who were erased')
  expect(err).toContain('the consumer totals gets no events')
})
