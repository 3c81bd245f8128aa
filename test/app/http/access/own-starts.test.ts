// Every way in which the app's own code starts a run, against every kind of exposure.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { consumer, entity, expose, fn, type RunningApp } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp } from '../fixtures.js'

type Options = { owner?: string | null }

const ADVICE = 'pass the option owner'
const shards = 1
const authorize = 'everybody'
const job = (name: string) => fn(name, { shards }, () => 'done')
const report = job('report')
const Desk = entity(
  'desk',
  { shards, initialState: () => ({}), events: { ordered(_, _order: { id: string; options: Options }) {} } },
  {
    commands: {
      start: (ctx, options: Options) => ctx.send(report, ctx.id).start(undefined, options),
      order: (ctx, options: Options) => ctx.emit('ordered', { id: ctx.id, options }),
    },
  },
)

/** The outcome of the consumer's start, by the id of the run. */
const consumed = new Map<string, Promise<void>>()
const orders = consumer('orders', { source: Desk }, async (commits, ctx) => {
  for (const [, { id, options }] of commits.flatMap(({ events }) => events)) {
    const start = async () => ctx.send(report, id).start(undefined, options)
    consumed.set(id, start())
    await consumed.get(id)!.catch(() => {})
  }
})

const EXPOSURES = [
  ['is shared with some', expose(job('staff'), { authorize, sharedWith: ({ caller }) => caller === 'sam' }), true],
  ['is shared with everybody', expose(job('public'), { authorize, sharedWith: 'everybody' }), false],
  ['can only be started', expose(job('blind'), { authorize, operations: ['start'] }), false],
] as const

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const modules = [Desk, orders, report, ...EXPOSURES.map(([, { definition }]) => definition)]
  app = await openApp(cluster, { modules, http: '127.0.0.1:0', expose: [expose(report, { authorize })] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const STARTS: Record<string, (id: string, options: Options) => Promise<unknown>> = {
  'app.start': (id, options) => app.start(report, undefined, { id, ...options }),
  'app.start by name': (id, options) => app.start('report', undefined, { id, ...options }),
  'app.invoke with an id': (id, options) => app.invoke(report, undefined, { id, ...options }),
  'an entity': (id, options) => app.entity(Desk, id).start(options),
  async 'a consumer'(id, options) {
    await app.entity(Desk, id).order(options)
    await expect.poll(() => consumed.has(id)).toBe(true)
    await consumed.get(id)
  },
}

describe.each(Object.entries(STARTS))('a start of an exposed workflow by %s', (way, start) => {
  it('fails without an owner', async () => {
    await expect(start(way, {})).rejects.toThrow(ADVICE)
  })

  it.each(['ann', null])('works with the owner %s', async (owner) => {
    await start(`${way} ${owner}`, { owner })
    expect(await app.getRun(report, `${way} ${owner}`).result()).toBe('done')
  })
})

it('app.invoke without an id needs no owner, because nobody else can find its run', async () => {
  expect(await app.invoke(report)).toBe('done')
})

it.each(EXPOSURES)(
  'a mounted workflow that %s needs an owner only if that matters',
  async (_, exposure, needsOwner) => {
    app.httpHandler({ expose: [exposure] })
    const outcome = await app.start(exposure.definition.type).then(() => 'started', String)
    expect(outcome).toContain(needsOwner ? ADVICE : 'started')
  },
)
