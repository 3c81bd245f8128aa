// Code that omits `shards` or `partitions` uses the stored number.
import { expect, it } from 'vitest'
import { consumer, entity, fn, graph, workflow } from '../../../../src/app/index.js'
import { keys, shardNumber } from '../../../../src/app/model/entity/rows.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { withRunner } from '../../../sim/serverless/platform.js'
import { errorOf, scenario, take } from './fixtures.js'

type Shards = { shards?: number }

const IDS = ['a', 'b', 'c', 'd', 'e', 'f']

function counterOf(options: Shards) {
  return entity(
    'counter',
    { ...options, initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
    {
      commands: { add: (ctx) => ctx.emit('added'), addLater: (ctx) => ctx.setTimer('add', '30m') },
      timers: { add: (ctx) => ctx.emit('added') },
      views: { count: (state) => state.count },
    },
  )
}

function auditOf(source: ReturnType<typeof counterOf>, options: { partitions?: number }, seen: string[] = []) {
  return consumer('audit', { source, ...options }, (commits) => void seen.push(...commits.map(({ id }) => id)))
}

it('an entity type and its consumer go on where they were', () => {
  const seen: string[] = []
  const Before = counterOf({ shards: 3 })
  const After = counterOf({})
  return scenario({ modules: [Before, auditOf(Before, { partitions: 2 }, seen)] }, async ({ app, cluster, hosts }) => {
    await Promise.all(IDS.map((id) => app.entity(Before, id).add()))
    await cluster.clock.sleep('5s')
    await hosts[0]!.close()
    const host = await cluster.host({ name: 'test', modules: [After, auditOf(After, {}, seen)] })
    await Promise.all(IDS.map((id) => app.entity(After, id).add()))
    await cluster.clock.sleep('5s')
    expect(await Promise.all(IDS.map((id) => host.entity(After, id).query('count')))).toEqual(IDS.map(() => 2))
    expect(seen.toSorted()).toEqual([...IDS, ...IDS].sort())
  })
})

it.each<[string, (options: Shards) => object]>([
  ['workflow', (options) => workflow('job', options, async () => 'done')],
  ['graph', (options) => graph('job', options, () => 'done')],
  ['fn', (options) => fn('job', options, () => 'done')],
])('a %s keeps its runs', (_, define) =>
  scenario({ modules: [define({ shards: 3 })] }, async ({ app, hosts }) => {
    await Promise.all(IDS.map((id) => app.invoke('job', undefined, { id })))
    await hosts[0]!.restart({ modules: [define({})] })
    expect(await Promise.all(IDS.map((id) => app.getRun('job', id).result()))).toEqual(IDS.map(() => 'done'))
    expect(await app.invoke('job')).toBe('done')
    expect(await take(9, app.listRuns({ workflow: 'job' }))).toHaveLength(IDS.length + 1)
  }),
)

it("a new consumer's default partitions follow the stored shards of its source", () =>
  scenario({ modules: [counterOf({ shards: 2 })] }, async ({ cluster }) => {
    await cluster.host({ name: 'test', modules: [auditOf(counterOf({}), {})] })
    expect(await cluster.db.get(keys.entityTypes('test', 'audit'))).toMatchObject({ shards: 2 })
  }))

it('a host is refused if its new consumer has more partitions than the source has stored shards', () =>
  scenario({ modules: [counterOf({ shards: 2 })] }, async ({ cluster }) => {
    const opened = cluster.host({ name: 'test', modules: [auditOf(counterOf({}), { partitions: 3 })] })
    expect(await errorOf(opened)).toMatch(/partitions is 3; expected 1 to 2/)
  }))

const exporting = (...definitions: object[]) => ({ settings: SETTINGS, load: () => definitions })

it('a deployed app that omits its shards wakes for the timers in all of them', () =>
  withRunner(async (platform) => {
    await platform.deploy(exporting(counterOf({ shards: 65 })))
    const app = await platform.addCaller()
    await app.entity('counter', 'a').add!()
    await platform.deploy(exporting(counterOf({})))
    // This id is in the last shard, which the default of 64 lacks.
    const id = Array.from({ length: 999 }, (_, n) => `c${n}`).find((each) => shardNumber(each, 65) === 64)!
    await app.entity('counter', id).addLater!()
    await platform.untilAsleep()
    expect(await platform.status()).toMatchObject({ reason: `it will wake for a timer or message of counter/${id}` })
  }))

it('a deploy is refused if its new consumer has more partitions than the source has stored shards', () =>
  withRunner(async (platform) => {
    await platform.deploy(exporting(counterOf({ shards: 2 })))
    await (await platform.addCaller()).entity('counter', 'a').add!()
    const source = counterOf({})
    await expect(platform.deploy(exporting(source, auditOf(source, { partitions: 3 })))).rejects.toThrow('allow 1 to 2')
  }))
