import { describe, expect, expectTypeOf, it } from 'vitest'
import { Counter } from '../../../../docs/snippets/entities/counter.js'
import { counts } from '../../../../docs/snippets/workflows/counts.js'
import { type App, type ConsumerOptions, consumer, entity } from '../../../../src/app/index.js'
import { errorOf, listEntity, scenario, take, upTo } from '../entities/fixtures.js'

const Short = listEntity({ retention: '1s', shards: 1 })
const limits = { timerIndexPeriodMs: 1_000 }
const source = { modules: [Short], limits }
const hostOf = (...modules: object[]) => ({ name: 'test', modules, limits })

/** Defines a consumer that stores a line for each commit. `before` runs first, and may wait or throw. */
function mirror(options: Omit<ConsumerOptions<unknown>, 'source'> = {}, before = (_id: string): unknown => null) {
  return consumer(
    'mirror',
    { source: Short, from: 'state', partitions: 1, ...options, withState: true },
    async (batch, ctx) => {
      for (const { id, state, initial, deleted } of batch) {
        await before(id)
        const line = deleted ? 'deleted' : `${initial ? 'initial ' : ''}[${state.items}]`
        ctx.put([id], [...((await ctx.get<string[]>([id])) ?? []), line])
      }
    },
  )
}

async function linesOf(app: App): Promise<Record<string, string[]>> {
  const rows = await take(Number.POSITIVE_INFINITY, app.consumer('mirror').rows<string[]>())
  return Object.fromEntries(rows.map(({ key, value }) => [key[0], value]))
}

function fail(): never {
  throw new Error('the search engine is down')
}

describe("a consumer with from: 'state'", () => {
  it('gets every existing entity although its history has expired, and then its commits', () =>
    scenario(source, async ({ app, cluster }) => {
      await Promise.all(['a', 'b', 'gone'].flatMap((id) => [1, 2].map((n) => app.entity(Short, id).add(n))))
      await cluster.clock.sleep(4_000)
      await app.deleteEntity(Short, 'gone')
      await errorOf(app.entity(Short, 'never').reject(null))
      await cluster.host(hostOf(mirror()))
      await Promise.all([app.entity(Short, 'a').add(3), app.entity(Short, 'c').add(1), cluster.clock.sleep(1_000)])
      expect(await linesOf(app)).toEqual({ a: ['initial [1,2]', '[1,2,3]'], b: ['initial [1,2]'], c: ['[1]'] })
      expect(await app.consumer('mirror').status()).toMatchObject({ lag: 0, missed: 0 })
    }))

  it('copies counters as the guide shows', () =>
    scenario({ modules: [Counter] }, async ({ app, cluster }) => {
      await app.entity(Counter, 'visits').add(3)
      await Promise.all([cluster.host(hostOf(counts)), cluster.clock.sleep(1_000)])
      expect(await take(2, app.consumer(counts).rows())).toMatchObject([{ key: ['visits'], value: 3 }])
    }))

  it('reads a shard of many pages, with a log that is longer than a page', () =>
    scenario({ modules: [Short] }, async ({ app, cluster }) => {
      await Promise.all(upTo(300).map((n) => app.entity(Short, `${n}`).add(n)))
      const host = await cluster.host(hostOf(mirror()))
      host.crash()
      await Promise.all(upTo(520).map(() => errorOf(app.entity(Short, '2').reject(null))))
      await Promise.all([host.restart(), cluster.clock.sleep(5_000)])
      expect(await linesOf(app)).toEqual(Object.fromEntries(upTo(300).map((n) => [n, [`initial [${n}]`]])))
    }))

  const outages: [string, (app: App) => Promise<unknown>, string[]][] = [
    ['changed', (app) => app.entity(Short, 'c').add(2), ['initial [1]', '[1,2]']],
    ['deleted', (app) => app.deleteEntity(Short, 'c'), ['initial [1]', 'deleted']],
    ['only called', (app) => errorOf(app.entity(Short, 'c').reject(null)), ['initial [1]']],
  ]
  const erasures: typeof outages = [
    ['left to expire', async () => {}, ['initial [1]']],
    ['stripped of its history', (app) => app.eraseHistory(Short, 'c'), ['initial [1]']],
  ]
  it.each([...outages, ...erasures])(
    'resumes after a long outage in which a remaining entity was %s',
    (_, act, lines) =>
      scenario(source, async ({ app, cluster }) => {
        await Promise.all(['a', 'b', 'c'].map((id) => app.entity(Short, id).add(1)))
        const hangsOnB = mirror({ batch: { maxSize: 1 } }, (id) => id === 'b' && new Promise(() => {}))
        const host = await cluster.host(hostOf(hangsOnB))
        await cluster.clock.sleep(1_000)
        expect(await linesOf(app)).toEqual({ a: ['initial [1]'] })
        expect(await app.consumer('mirror').status()).toMatchObject({ lag: 1 })
        host.crash()
        await Promise.all([act(app), cluster.clock.sleep(5_000)])
        await Promise.all([host.restart({ modules: [mirror()] }), cluster.clock.sleep(3_000)])
        expect(await linesOf(app)).toEqual({ a: ['initial [1]'], b: ['initial [1]'], c: lines })
        expect(await app.consumer('mirror').status()).toMatchObject({ lag: 0, missed: 0 })
      }),
  )

  it.each(outages)('reports a loss if an entity was %s in an outage beyond its hold', (_, act) =>
    scenario(source, async ({ app, cluster }) => {
      await app.entity(Short, 'c').add(1)
      const host = await cluster.host(hostOf(mirror({ retentionHold: '1s' })))
      host.crash()
      await app.entity(Short, 'c').add(9)
      await Promise.all([act(app), cluster.clock.sleep(6_000)])
      await Promise.all([host.restart(), cluster.clock.sleep(3_000)])
      expect((await app.consumer('mirror').status()).missed).toBeGreaterThan(0)
    }),
  )

  it('is refused if it has already started from elsewhere', () =>
    scenario(source, async ({ cluster }) => {
      await cluster.host(hostOf(mirror({ from: 'earliest' })))
      expect(await errorOf(cluster.host(hostOf(mirror())))).toMatch(/^FAILED_PRECONDITION: .*give it another name/)
    }))

  it('is refused with withState: false', () => {
    expect(() => consumer('c', { source: Short, from: 'state', withState: false }, () => {})).toThrow(/withState/)
  })
})

describe('a consumer withState', () => {
  it('gets the state as of each commit, across snapshots', () =>
    scenario({ modules: [Short], limits: { snapshotAfterBytes: 600 } }, async ({ app, cluster }) => {
      await Promise.all(upTo(40).map((n) => app.entity(Short, 'a').add(n)))
      await Promise.all([cluster.host(hostOf(mirror({ from: 'earliest' }))), cluster.clock.sleep(1_000)])
      expect(await linesOf(app)).toEqual({ a: upTo(40).map((n) => `[${upTo(n)}]`) })
    }))

  it('gets a creation and a rebuild without events, which other consumers pass over', () => {
    const plain = consumer('plain', { source: Short }, fail)
    return scenario({ modules: [Short, mirror(), plain] }, async ({ app, cluster }) => {
      await app.entity(Short, 'a').ring('bell', null)
      await app.rebuildEntity(Short, 'a')
      await cluster.clock.sleep(1_000)
      expect(await linesOf(app)).toEqual({ a: ['[]', '[]'] })
      expect(await app.consumer(plain).status()).toMatchObject({ lag: 0, deadLetters: [] })
    })
  })

  it('keeps the states of dead letters after the source has dropped them', () =>
    scenario(source, async ({ app, cluster }) => {
      await app.entity(Short, 'a').add(1)
      const host = await cluster.host(hostOf(mirror({ maxAttempts: 1 }, fail)))
      await Promise.all([app.entity(Short, 'a').add(2), app.entity(Short, 'a').add(3)])
      await Promise.all([app.deleteEntity(Short, 'a'), cluster.clock.sleep(5_000)])
      await Promise.all([host.restart({ modules: [mirror()] }), cluster.clock.sleep(3_000)])
      expect(await linesOf(app)).toEqual({ a: ['initial [1]', '[1,2]', '[1,2,3]', 'deleted'] })
    }))

  it('gets the states of commits that were dead-lettered before it had the option', () =>
    scenario({ modules: [Short] }, async ({ app, cluster }) => {
      const host = await cluster.host(hostOf(consumer('mirror', { source: Short, maxAttempts: 1 }, fail)))
      await Promise.all([app.entity(Short, 'a').add(1), app.entity(Short, 'a').add(2), cluster.clock.sleep(1_000)])
      await Promise.all([host.restart({ modules: [mirror({ from: 'earliest' })] }), cluster.clock.sleep(3_000)])
      expect(await linesOf(app)).toEqual({ a: ['[1]', '[1,2]'] })
    }))

  it('gets migrated states, and dead-letters only the entity whose migration fails', () =>
    scenario(source, async ({ app, cluster }) => {
      await Promise.all([app.entity(Short, 'a').add('x'), app.entity(Short, 'b').add(null)])
      const migrations = { 1: (old: { items: string[] }) => ({ first: old.items[0]!.toUpperCase() }) }
      const model = { shards: 1, version: 2, migrations, initialState: () => ({ first: '' }), events: {} }
      const Next = entity('list', model, { commands: {} })
      const firsts = consumer('mirror', { source: Next, from: 'state', maxAttempts: 1 }, (batch, ctx) => {
        expectTypeOf(batch[0]!.state).toEqualTypeOf<{ first: string } | undefined>()
        for (const { id, state } of batch) ctx.put([id], [state?.first])
      })
      await Promise.all([cluster.host(hostOf(firsts)), cluster.clock.sleep(1_000)])
      expect(await linesOf(app)).toEqual({ a: ['X'] })
      const { deadLetters } = await app.consumer(firsts).status()
      expect(deadLetters).toMatchObject([{ id: 'b', error: expect.stringContaining("list/b can't be loaded") }])
    }))
})

it.each<[string, (app: App) => Promise<unknown>]>([
  ['watching events from 0', (app) => take(1, app.entity(Short, 'a').watchEvents({ from: 0 }))],
  ['reading a past state', (app) => app.entity(Short, 'a').stateAt(1)],
  ['a rebuild', (app) => app.rebuildEntity(Short, 'a')],
])('%s reports that history is gone', (_, read) =>
  scenario(source, async ({ app, cluster }) => {
    await Promise.all([...upTo(3).map((n) => app.entity(Short, 'a').add(n)), cluster.clock.sleep(4_000)])
    expect(await errorOf(read(app))).toMatch(/^COMPACTED/)
  }),
)
