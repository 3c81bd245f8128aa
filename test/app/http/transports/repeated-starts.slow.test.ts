import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { expose, fn, type RunningApp } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { take } from '../../runtime/entities/fixtures.js'
import { type Answer, Visitor } from '../admission/visitor.js'
import { openApp } from '../fixtures.js'

const charge = fn('charge', { shards: 1, input: z.unknown() }, () => 'paid')

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    http: '127.0.0.1:0',
    modules: [charge],
    authenticate: ({ headers }) => headers.get('from'),
    expose: [
      expose(charge, {
        labels: ({ caller }) => ({ user: caller!, request: crypto.randomUUID() }),
        authorize: 'everybody',
        authorizeId: () => true,
      }),
    ],
  })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const newKey = () => `${crypto.randomUUID()}@${Math.floor(app.nowMs())}`
const runsOf = (user: string) => take(9, app.listRuns({ workflow: charge, labels: { user } }))
const visitor = (user: string, key: string) =>
  new Visitor(app.url!, { headers: { from: user, 'idempotency-key': key } })

describe.each<[string, (user: string, key: string) => Promise<Answer>]>([
  ['a POST', (user, key) => visitor(user, key).ask('POST', '/-/runs/charge', '1')],
  ['a PUT', (user, key) => visitor(user, key).ask('PUT', `/-/runs/charge/${user}`, '1')],
  ['a socket', (user, key) => visitor(user, key).openSocket().ask('start', { type: 'charge', key })],
  ['a socket, with an id', (id, key) => visitor(id, key).openSocket().ask('start', { type: 'charge', id, key })],
])('the retry of a start over %s', (_, start) => {
  it('succeeds although the server computes other labels', async () => {
    const [user, key] = [crypto.randomUUID(), newKey()]
    await start(user, key)
    expect(await start(user, key)).toMatchObject({ code: 'OK' })
    expect(await runsOf(user)).toHaveLength(1)
  })

  it('does not bring back a deleted run, whereas a new key starts one', async () => {
    const [user, key] = [crypto.randomUUID(), newKey()]
    await start(user, key)
    const run = app.getRun(charge, (await runsOf(user))[0]!.id)
    await run.result()
    await run.delete()
    expect(await start(user, key)).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(await runsOf(user)).toEqual([])
    await expect.poll(() => start(user, newKey())).toMatchObject({ code: 'OK' })
  })
})

it("a retry whose key has outlived its run does not get the result of another caller's run", async () => {
  const put = (user: string) => visitor(user, 'k').ask('PUT', '/-/runs/charge/shared?wait=30s', '1')
  await put('eve')
  // This leaves what the run's retention would.
  const [record] = await take(
    1,
    cluster.db.scan({ prefix: keys.index({ app: 'shop', type: 'charge', number: 0 }, 'idempotency', 'shared') }),
  )
  await app.getRun(charge, 'shared').delete()
  await cluster.db.put(record!.key, record!.value, { codec: 'msgpack' })
  expect(await put('ann')).toMatchObject({ status: 200 })
  expect(await put('eve')).not.toMatchObject({ status: 200 })
})
