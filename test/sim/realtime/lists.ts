import { z } from 'zod'
import { type App, entity, expose, exposeList } from '../../../src/app/index.js'
import { indexKeys } from '../../../src/app/model/entity/indexes/rows.js'
import { appLimits } from '../../../src/app/model/entity/limits.js'
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import type { ClientError } from '../../../src/browser/index.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { Ledger } from '../entities/ledger.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ListModel, type ListRules, type ListValue, type Placement, type Sighting } from './list-model.js'
import type { Page } from './page.js'
import type { Workload } from './workload.js'

const POSTS = 24
const FIRST_POSTS = 16
/** There are few ranks, so that some posts share one. */
const RANKS = 40
const LISTS = {
  newest: { limit: 3, reverse: true, start: 0, end: RANKS },
  middle: { limit: 2, reverse: false, start: 8, end: 32 },
} satisfies Record<string, ListRules>
type ListName = keyof typeof LISTS
/** The errors that faults, a closed page and a full list cause. */
const EXPECTED_CODES = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'OUTCOME_UNKNOWN', 'CANCELLED', 'TOO_LARGE']

const Post = entity(
  'post',
  {
    shards: 2,
    initialState: () => ({ rank: null as number | null, token: 0 }),
    indexes: { byRank: { on: ['rank'], include: ['token'] } },
    events: { placed: (state, fields: { rank: number | null; token: number }) => void Object.assign(state, fields) },
  },
  {
    createdBy: ['place'],
    schemas: { place: [z.int().nullable(), z.int()] },
    commands: { place: (ctx, rank: number | null, token: number) => ctx.emit('placed', { rank, token }) },
  },
)

interface Viewer {
  readonly page: Page
  readonly list: ListName
  readonly sightings: Sighting[]
  /** Null before the first value, and after an error. */
  value: ListValue | null
  mayHaveGrown: boolean
}

/**
 * Pages insert, edit, move and remove posts, and watch lists of them, which they make grow. The index is split into
 * ranges, so that a post can move between two. Every value must be the start of the list at one version of the store, and
 * the versions of one watch must not decrease.
 */
export class ListWorkload implements Workload {
  readonly #world: World
  readonly #viewers: Viewer[] = []
  /** The rank that each post has last been given. */
  readonly #ranks = new Map<string, number | null>()
  readonly #acknowledged: number[] = []
  #lastToken = 0

  constructor(world: World) {
    this.#world = world
  }

  definitions(): readonly object[] {
    return [Post]
  }

  exposures() {
    const lists = Object.entries(LISTS).map(([name, { start, end, ...options }]) =>
      exposeList(Post, 'byRank', {
        ...options,
        name,
        prefix: [],
        bounds: () => ({ start, end }),
        authorize: 'everybody',
      }),
    )
    return [expose(Post, { commands: ['place'], authorize: 'everybody' }), ...lists]
  }

  async prepare(app: App): Promise<void> {
    const random = this.#world.cluster.random.fork('posts')
    const first = Array.from({ length: FIRST_POSTS }, (_, at) => [String(at), random.below(RANKS)] as const)
    await Promise.all(
      first.map(([id, rank]) => this.#place(id, rank, (token) => app.entity(Post, id).place(rank, token))),
    )
    const index = app.index(Post, 'byRank')
    await index.ready()
    this.#world.spawn(this.#splitRanges((await index.status()).id))
  }

  play(page: Page): void {
    if (page.kind === 'kiosk') return
    const { random, client } = page
    const viewers = (Object.keys(LISTS) as ListName[])
      .filter(() => random.chance(0.7))
      .map((list) => this.#watch(page, list))
    for (const viewer of viewers) if (random.chance(0.7)) page.repeat(4_000, () => this.#run(this.#loadMore(viewer)))
    page.repeat(1_200, () => {
      const id = String(random.below(POSTS))
      const rank = random.pick([null, this.#ranks.get(id) ?? null, random.below(RANKS), random.below(RANKS)])
      const placed = this.#place(id, rank, (token) => client.entity('post', id).place!(rank, token))
      this.#run(random.chance(0.4) ? placed.then(() => this.#sync(page, viewers)) : placed)
    })
  }

  *unsettled(ledger: Ledger): Iterable<string> {
    const models = this.#modelsOf(ledger)
    for (const { page, list, value } of this.#viewers)
      if (page.isOpen && (value === null || !models[list].isCurrent(value)))
        yield `the list ${list} of ${page.name} is outdated`
  }

  async verify(ledger: Ledger): Promise<string[]> {
    const open = this.#viewers.filter(({ page }) => page.isOpen)
    const unfinished = await Promise.all(open.map((viewer) => this.#loadAll(viewer)))
    const models = this.#modelsOf(ledger)
    const problems = this.#viewers.flatMap(({ page, list, sightings }) => {
      const problem = models[list].findProblem(sightings)
      return problem === null ? [] : `the list ${list} of ${page.name} ${problem}`
    })
    return [...problems, ...unfinished.flat()]
  }

  #watch(page: Page, list: ListName): Viewer {
    const viewer: Viewer = { page, list, sightings: [], value: null, mayHaveGrown: false }
    const acknowledged = [...this.#acknowledged]
    const onValue = (value: unknown) => {
      viewer.value = value as ListValue
      this.#world.count(viewer.value.isFull ? 'full lists seen' : 'lists seen')
      this.#record(viewer, viewer.sightings.length === 0 ? acknowledged : [])
    }
    const onError = (error: ClientError) => {
      viewer.value = null
      this.#expectTransient(error)
    }
    page.client.lists('post').watch(list, onValue, { onError })
    this.#viewers.push(viewer)
    return viewer
  }

  #record({ value, sightings, mayHaveGrown }: Viewer, includes: readonly number[]): void {
    if (value !== null) sightings.push({ value, includes, mayHaveGrown, atMs: this.#world.cluster.nowMs })
  }

  async #place(id: string, rank: number | null, send: (token: number) => Promise<unknown>): Promise<void> {
    this.#lastToken++
    const token = this.#lastToken
    this.#ranks.set(id, rank)
    await send(token)
    this.#acknowledged.push(token)
  }

  async #sync(page: Page, viewers: readonly Viewer[]): Promise<void> {
    const acknowledged = [...this.#acknowledged]
    await page.client.lists('post').sync()
    if (!page.isOpen) return
    this.#world.count('lists synced')
    for (const viewer of viewers) this.#record(viewer, acknowledged)
  }

  async #loadMore(viewer: Viewer): Promise<void> {
    viewer.mayHaveGrown = true
    await viewer.page.client.lists('post').loadMore(viewer.list)
    this.#world.count('pages loaded')
  }

  /** Nothing changes any more, so each call must add rows, until the list is complete or full. */
  async #loadAll(viewer: Viewer): Promise<string[]> {
    while (viewer.value?.cursor && !viewer.value.isFull) {
      const { length } = viewer.value.rows
      await this.#loadMore(viewer)
      const isStuck = viewer.value?.rows.length === length && !viewer.value.isFull
      if (isStuck) return [`the list ${viewer.list} of ${viewer.page.name} does not grow`]
    }
    return []
  }

  #run(action: Promise<void>): void {
    action.catch((error) => this.#expectTransient(error))
  }

  #expectTransient(error: ClientError): void {
    if (!EXPECTED_CODES.includes(error.code))
      this.#world.report([`a list or post has failed with ${error.code}: ${error}`])
  }

  async #splitRanges(indexId: number): Promise<void> {
    const world = this.#world
    const random = world.cluster.random.fork('splits of lists')
    const db = world.cluster.client()
    const type = { app: APP, type: 'post' }
    const someEntry = () => indexKeys.entry(type, indexId, random.below(RANKS))
    // The entries lie before the first shard, so a split there makes their commits take two phases.
    const splits: RowKey[] = [someEntry(), keys.shardRecord({ ...type, number: 0 }), someEntry()]
    for (const key of splits.filter(() => random.chance(0.7))) {
      await world.sleep(random.between(0, 3_000))
      if (world.isHealed) return
      await db.cluster.split(key).then(
        () => world.count('splits of lists'),
        () => {},
      )
    }
  }

  #modelsOf(ledger: Ledger): Record<ListName, ListModel> {
    const placements: Placement[] = []
    for (const { key, commits } of ledger.logs.values()) {
      if (key.shard.type !== 'post') continue
      for (const { revision, events = [] } of commits) {
        const { version } = this.#world.cluster.records.recordsOf(encodeKey(keys.commit(key, revision)))[0]!
        for (const [, fields] of events) placements.push({ ...(fields as Placement), id: key.id, version })
      }
    }
    placements.sort((a, b) => a.version - b.version)
    const rowsMax = this.#world.plan.limits.listRowsMax ?? appLimits.listRowsMax
    return {
      newest: new ListModel(placements, LISTS.newest, rowsMax),
      middle: new ListModel(placements, LISTS.middle, rowsMax),
    }
  }
}
