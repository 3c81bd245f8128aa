import { describe, expect, it } from 'vitest'
import { entity, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { isScopedId } from '../../../../src/app/model/entity/lifecycle/incarnation.js'
import { testEntity } from '../../../../src/testing/index.js'
import { withHost } from './fixtures.js'

const SEPARATED = ['pen', 'pen#2', '#2 pencil', '%232 pencil', 'a/b', 'a%2Fb', 'a:b@1~1']
/** These are no longer than an id. One of the last two is cut in the middle of an emoji. */
const IDS = [...SEPARATED, 'x'.repeat(195), 'x'.repeat(256), '🙂'.repeat(127), `x${'🙂'.repeat(127)}`]
const ITEMS = [...IDS, `${'x'.repeat(5_000)}a`, `${'x'.repeat(5_000)}b`]

const echo = workflow('echo', { shards: 1 }, async (_, item: string) => item)

const Shop = entity(
  'shop',
  {
    shards: 1,
    initialState: () => ({ released: [] as string[] }),
    events: { released: (state, item: string) => void state.released.push(item) },
  },
  {
    commands: {
      sell(ctx, item: string) {
        const id = ctx.scopedId(item)
        ctx.send(echo, id).start(item)
        return id
      },
      hold: (ctx, item: string) => ctx.setTimer(`release:${item}`, 1),
    },
    timers: { release: (ctx, item) => ctx.emit('released', item) },
    views: { released: (state) => state.released },
  },
)

it.each<[string, string[], (ctx: WorkflowContext, item: string) => Promise<string>]>([
  ['the name of a step', ITEMS, (ctx, item) => ctx.step(`price ${item}`, () => item)],
  ['a name that ends in half an emoji', ITEMS, (ctx, item) => ctx.step(item.slice(0, 3), () => item)],
  ['the name of a transaction', ITEMS, (ctx, item) => ctx.transaction(`save ${item}`, () => item)],
  ['the name of a sleep', ITEMS, (ctx, item) => ctx.sleep(`wait ${item}`, 1).then(() => item)],
  ['a subject', ITEMS, (ctx, item) => ctx.step('price', { subject: item }, () => item)],
  ['the id of a child', IDS, (ctx, item) => ctx.child(echo, item, { id: item })],
  ['a question', IDS, (ctx, item) => ctx.waitForSignal('answer', { question: item, timeout: 1 }).then(() => item)],
])('data in %s survives a crash', (_, items, use) => {
  const quote = workflow('quote', { shards: 1 }, async (ctx) => {
    const results = await Promise.all(items.map((item) => use(ctx, item)))
    await ctx.waitForSignal('go')
    return results
  })
  return withHost([quote, echo], async ({ app, cluster, hosts: [host] }) => {
    const run = await app.start(quote)
    await cluster.clock.sleep('2s')
    await host!.restart()
    await run.signal('go')
    expect(await run.result()).toEqual(items)
  })
})

it('only a step name that does not fit is escaped', () => {
  const plain = ['%232 pencil', 'x'.repeat(200)]
  const quote = workflow('quote', { shards: 1 }, async (ctx) => {
    for (const name of [...plain, '#2 pencil', '#2 pencil']) await ctx.step(name, () => {})
  })
  return withHost([quote], async ({ app }) => {
    const run = await app.start(quote)
    await run.result()
    const { steps } = await run.describe()
    const escaped = '%232 pencil#90dca802a30efa9ec1c3328056d6be62'
    expect(steps.map(({ name }) => name)).toEqual(expect.arrayContaining([...plain, escaped, `${escaped}#2`]))
  })
})

it("a timer's handler gets any id as its key", () =>
  withHost([Shop, echo], async ({ app, cluster }) => {
    const shop = app.entity(Shop, 'a')
    for (const item of IDS) await shop.hold(item)
    await cluster.clock.sleep('1s')
    expect(new Set(await shop.query('released'))).toEqual(new Set(IDS))
  }))

describe('a scoped id', () => {
  const scopedId = (entityId: string, name: string) => testEntity(Shop, entityId).call.sell(name)

  it.each([
    ['short', 'ann'],
    ['long', 'a'.repeat(256)],
  ])('of an entity with a %s id starts a run for each name', (_, entityId) =>
    withHost([Shop, echo], async ({ app, cluster }) => {
      const ids = await Promise.all(ITEMS.map((item) => app.entity(Shop, entityId).sell(item)))
      await cluster.clock.sleep('2s')
      expect(await Promise.all(ids.map((id) => app.getRun(echo, id).result()))).toEqual(ITEMS)
    }),
  )

  it.each(['a%2Fb', '#2 pencil', 'x'.repeat(256 - 'ann/shop:~1'.length)])('keeps a name that fits (%#)', (name) => {
    expect(scopedId('ann', name)).toBe(`ann/shop:${name}~1`)
  })

  it('keeps the form that clients cannot take', () => {
    const ids = IDS.flatMap((entityId) => ITEMS.map((name) => scopedId(entityId, name)))
    expect(ids.filter((id) => !isScopedId(id))).toEqual([])
  })

  it('differs between entities, wherever their ids end', () => {
    expect(scopedId('a', 'b/shop:c')).not.toBe(scopedId('a/shop:b', 'c'))
    expect(scopedId('a'.repeat(255), 'b')).not.toBe(scopedId('a'.repeat(256), 'b'))
  })
})
