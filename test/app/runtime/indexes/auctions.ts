import { expect } from 'vitest'
import { type App, entity } from '../../../../src/app/index.js'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { type SimulatedCluster, simulate } from '../../../../src/testing/index.js'

export const APP = 'site'
export const SHARDS = 4

export const initialState = () => ({
  tenant: 'acme',
  status: 'open',
  endsAt: null as Date | null,
  title: '',
  price: 0,
  visits: 0,
  bids: [] as { user: string; amount: number }[],
})
export type State = ReturnType<typeof initialState>

export const INDEXES = {
  ending: { on: ['tenant', 'status', 'endsAt'], include: ['title', 'price'] },
  byBidder: { on: ['bids.user'], include: ['title'] },
  byPrice: { on: ['price'] },
} as const

/** Defines a release of the auction. `changes` replace parts of its model, without changing its type. */
export function auction(changes: object = {}) {
  return entity(
    'auction',
    {
      initialState,
      events: {
        edited: (state, fields: Partial<State>) => void Object.assign(state, fields),
        bid: (state, bid: State['bids'][number]) => void state.bids.push(bid),
      },
      indexes: INDEXES,
      shards: SHARDS,
      ...changes,
    },
    {
      createdBy: 'any',
      commands: {
        touch() {},
        edit: (ctx, fields: Partial<State>) => ctx.emit('edited', fields),
        bid: (ctx, user: string, amount: number) => ctx.emit('bid', { user, amount }),
        raiseLater: (ctx) => ctx.setTimer('raise', '1s'),
        remove: (ctx) => ctx.delete(),
      },
      timers: { raise: (ctx) => ctx.emit('edited', { price: ctx.state.price + 100 }) },
      views: { price: (state) => state.price },
    },
  )
}

export const Auction = auction()
export const Unindexed = auction({ indexes: {} })

export interface Site {
  readonly cluster: SimulatedCluster
  readonly host: Awaited<ReturnType<SimulatedCluster['host']>>
  readonly app: App
}

/** Runs a scenario with the indexes in another range than the shards, and then checks all rows of the app. */
export async function withSite(release: typeof Auction, scenario: (site: Site) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const run = async () => {
    await cluster.db.cluster.configure({ mergeRanges: false })
    await cluster.db.cluster.split(indexKeys.readiness({ app: APP, type: 'auction' }, 0))
    await cluster.db.cluster.split(keys.shardRecord({ app: APP, type: 'auction', number: 0 }))
    const host = await cluster.host({ name: APP, entities: [release] })
    await scenario({ cluster, host, app: await cluster.app({ name: APP }) })
  }
  await cluster.run(run, { timeout: '1h' })
  await cluster.verify()
}

/** Opens the auctions `a0`, `a1` and so on, whose prices are their numbers. */
export async function openAuctions(app: App, count: number, first = 0): Promise<void> {
  const open = (n: number) => app.entity(Auction, `a${n}`).edit({ title: `Lot ${n}`, price: n, endsAt: new Date(n) })
  await Promise.all(Array.from({ length: count }, (_, at) => open(first + at)))
}

/** Returns the index `byPrice` as texts such as `a1=10`. */
export async function prices(app: App, release = Auction): Promise<string[]> {
  const rows: string[] = []
  for await (const { id, price } of app.index(release, 'byPrice').scan()) rows.push(`${id}=${price}`)
  return rows
}

export function failure(code: string, message: RegExp) {
  return { code, message: expect.stringMatching(message) }
}
