import { beforeAll, describe, expect, it } from 'vitest'
import { type App, type Duration, entity, RejectedError } from '../../../../src/app/index.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { withHost } from '../workflows/fixtures.js'
import { cleanUpAfter, OPTIONS, type Reads, rowsOf } from './measure.js'

function cartOf(name: string, options: { expireAfter?: Duration; isIndexed?: boolean } = {}) {
  const { isIndexed, ...expiry } = options
  return entity(
    name,
    {
      shards: 1,
      retention: '1d',
      ...expiry,
      initialState: () => ({ item: '' }),
      events: {
        chosen(state, item: string) {
          state.item = item
        },
      },
      indexes: isIndexed ? { byItem: { on: ['item'] } } : {},
    },
    {
      createdBy: 'any',
      commands: {
        choose: (ctx, item: string) => ctx.emit('chosen', item),
        remind: (ctx) => ctx.setTimer('remind', '30d'),
        close: (ctx) => ctx.delete(),
        refuse(): void {
          throw new RejectedError('NO')
        },
      },
      timers: { remind() {} },
    },
  )
}

type Cart = ReturnType<typeof cartOf>
const handleOf = (app: App, type: Cart) => app.entity(type, 'a')
type CartHandle = ReturnType<typeof handleOf>

interface Case {
  readonly title: string
  readonly type: Cart
  use(cart: CartHandle): Promise<unknown>
  readonly reads: Reads
  /** What stays for as long as the entity exists. */
  readonly left: readonly string[]
}

const choose = (times: number) => (cart: CartHandle) => Promise.all(upTo(times).map((n) => cart.choose(`item ${n}`)))
const lastCommit = (name: string, revision: number) => [
  `${name}/0/a/-${revision}`,
  `${name}/0/a/-${revision}/state`,
  `${name}/0/all/a`,
]

const CASES: Case[] = [
  {
    title: 'the only event of an entity',
    type: cartOf('once'),
    use: choose(1),
    reads: { scans: 1, gets: 1 },
    left: lastCommit('once', 1),
  },
  {
    title: 'the events of a quiet entity',
    type: cartOf('quiet'),
    use: choose(20),
    reads: { scans: 1, gets: 1 },
    left: lastCommit('quiet', 20),
  },
  // The keys of a long log are read in pages of 500.
  {
    title: 'the events of a busy entity',
    type: cartOf('busy'),
    use: choose(1_200),
    reads: { scans: 4, gets: 1 },
    left: lastCommit('busy', 1_200),
  },
  {
    title: 'an idempotency record',
    type: cartOf('keyed'),
    use: (cart) => cart.withOptions({ idempotencyKey: 'k' }).choose('pen'),
    reads: { scans: 1, gets: 1 },
    left: lastCommit('keyed', 1),
  },
  {
    title: 'a deleted entity',
    type: cartOf('deleted'),
    use: async (cart) => [await cart.choose('pen'), await cart.remind(), await cart.close()],
    reads: { scans: 1, gets: 0 },
    left: [],
  },
  {
    title: 'an id whose first command has failed',
    type: cartOf('refused'),
    use: (cart) => errorOf(cart.refuse()),
    reads: { scans: 1, gets: 0 },
    left: [],
  },
  // One scan loads it for its timer, and one purges its log after the retention.
  {
    title: 'an expired entity',
    type: cartOf('expired', { expireAfter: '1h' }),
    use: choose(3),
    reads: { scans: 2, gets: 0 },
    left: [],
  },
  {
    title: 'an expired entity with an index',
    type: cartOf('listed', { expireAfter: '1h', isIndexed: true }),
    use: choose(3),
    reads: { scans: 2, gets: 2 },
    left: [],
  },
]

describe('the cleanup of', () => {
  const measured = new Map<Cart, Pick<Case, 'reads' | 'left'>>()

  beforeAll(() => {
    const modules = CASES.map(({ type }) => type)
    return withHost(
      modules,
      async (scenario) => {
        const { app, cluster } = scenario
        for (const { type, use } of CASES) await use(handleOf(app, type))
        const readsOf = await cleanUpAfter(['2h', '3d'], scenario, modules)
        for (const type of modules)
          measured.set(type, { reads: readsOf(type.type), left: await rowsOf(cluster.db, type.type) })
      },
      OPTIONS,
    )
  }, 60_000)

  it.each(CASES)('$title leaves only what the entity needs', ({ type, left }) => {
    expect(measured.get(type)!.left).toEqual(left)
  })

  it.each(CASES)('$title reads no more than it must', ({ type, reads }) => {
    expect(measured.get(type)!.reads).toEqual(reads)
  })
})
