import { afterAll, beforeAll, expect, it } from 'vitest'
import { encodeKey } from '../../../src/client/data/keys.js'
import { formatAuthorization } from '../../../src/common/security/credentials.js'
import { AuthConnection } from '../../../src/client/grpc/auth-connection.js'
import { eventually } from '../../server/support.js'
import { Box, SECRET, Stage, waiting } from './stage.js'
import { STREAM, send } from './wire.js'

const ALL = ['read:*', 'write:*', 'call:app/*', 'view:app/*']
const UNKNOWN = { code: 'UNAUTHENTICATED' }
const stage = new Stage()
let host: Awaited<ReturnType<Stage['open']>>

beforeAll(async () => {
  await stage.start(1, { ann: ALL, bob: ALL, cay: ALL, dan: ALL, ops: ['admin'] })
  host = await stage.open(await stage.as('host-app'), { modules: [Box, waiting], http: '127.0.0.1:0' })
})
afterAll(() => stage.clear())

it.concurrent('a password and its tokens hold at nodes, hosts and fronts, until it is changed', async () => {
  expect(await stage.cli('user-root', 'user put eve --role ann --password stdin', `${SECRET}\n`)).toMatchObject({
    exit: 0,
  })
  const login = { user: 'eve', password: SECRET }
  await expect(stage.as('client', { ...login, password: `${SECRET}!` })).rejects.toMatchObject(UNKNOWN)
  const eve = await stage.as('client', login)
  expect(await (await stage.open(eve)).entity(Box, 'eve').add()).toEqual([1, null])
  const { token } = await eve.auth.login()
  const forHosts = { token: (await eve.auth.login({ app: 'app' })).token }
  await expect(stage.as('client', forHosts)).rejects.toThrow('valid only at the hosts of app')
  const byToken = await stage.as('client', { token })
  const post = (as: Parameters<typeof formatAuthorization>[0]) =>
    stage.https('client', `${host.url}/box/eve/add`, {
      method: 'POST',
      headers: { authorization: formatAuthorization(as) },
    })
  expect([(await post(login)).body, (await post(forHosts)).body].map((body) => JSON.parse(body) as unknown)).toEqual([
    [2, 'eve'],
    [3, 'eve'],
  ])
  expect(Buffer.from(await stage.root.auth.dump()).toString()).toMatch(/"hash":"scrypt-15-8-1\$/)

  await stage.root.auth.putUser('eve', { password: `another ${SECRET}` })
  for (const db of [eve, byToken]) await expect(db.get('a')).rejects.toMatchObject(UNKNOWN)
  for (const as of [login, { token }, forHosts]) expect((await post(as)).status).toBe(401)
})

it.concurrent('watchers that are open get nothing that is written after their right was taken', async () => {
  const cay = await stage.as('user-cay')
  const seen: unknown[] = []
  const collect = async (all: AsyncIterable<unknown>) => {
    for await (const each of all) seen.push(each)
  }
  const box = (await stage.open(cay)).entity(Box, 'cay')
  const watchers = Promise.allSettled([collect(cay.watch({ prefix: 'cay' })), collect(box.watch({ view: ['n'] }))])
  await eventually(() => seen.length >= 2)
  await stage.root.auth.putRole('cay', ['call:app/box'])
  await Promise.all([stage.root.put('cay', 1), host.entity(Box, 'cay').add()])
  const denied = { reason: { code: 'PERMISSION_DENIED' } }
  expect(await watchers).toMatchObject([denied, denied])
  expect(JSON.stringify(seen)).not.toContain('"value":1')
})

it.concurrent('the same session or idempotency key of two users are two', async () => {
  const { version } = await stage.root.put('count', 0)
  const origin = { session: 's'.repeat(22), sequence: 1, lowest: 1, firstSent: version }
  const write = { origin, writes: [{ key: Buffer.from(encodeKey('count'), 'latin1'), add: 1, codec: 3 }] }
  const message = { requests: [{ id: 1, range: 2, generation: 1, deadlineMs: 60_000, write }] }
  const codeOf = ({ replies }: { replies?: { error?: { code: string } }[] }) =>
    replies && (replies[0]!.error?.code ?? 'OK')
  const idempotencyKey = host.idempotencyKey()
  for (const holder of ['user-ann', 'user-bob', 'user-ann']) {
    const dialer = await stage.dialer(holder)
    await eventually(
      async () => (await send(dialer, stage.endpoints[0]!, { path: STREAM, message, codeOf })) !== 'UNAVAILABLE',
    )
    await (await stage.open(await stage.as(holder))).entity(Box, 'keyed').withOptions({ idempotencyKey }).add()
  }
  expect([await stage.root.get('count'), await host.entity(Box, 'keyed').query('n')]).toEqual([2, 2])
})

it.concurrent('a question about permissions is answered even if connecting takes longer than its deadline', async () => {
  const access = new AuthConnection(await stage.dialer('user-bob'), () => stage.endpoints)
  stage.atEnd(async () => access.close())
  expect(await eventually(() => access.call('whoAmI', {}, 0).catch(() => null))).toMatchObject({ user: 'bob' })
})

it('the audit names who changed what, and no key, value or password', async () => {
  await host.start(waiting, false, { id: 'hush' })
  await (await stage.as('user-dan')).put('by a service', 1)
  const lines = [
    'put hush hush',
    'range split hush',
    'placement pause',
    'workflow terminate waiting/hush',
    'role put r read:hush*',
    'user put u --password stdin',
  ]
  for (const ran of await Promise.all(lines.map((line) => stage.cli('user-ops', line, `hush ${SECRET}`))))
    expect(ran).toMatchObject({ exit: 0 })
  const done = () => stage.logged('audit').filter(({ user, outcome }) => user === 'ops' && outcome === 'OK')
  await eventually(() => done().some(({ action }) => action === 'write'))
  expect([...new Set(done().map(({ action }) => action as string))].sort()).toEqual([
    'call',
    'configure',
    'role put',
    'split',
    'user put',
    'write',
  ])
  expect(JSON.stringify([stage.logged('audit'), stage.logged('access denied')])).not.toMatch(/hush|68757368|"dan"/)
})
