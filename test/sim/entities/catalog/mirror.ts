import { isDeepStrictEqual } from 'node:util'
import { type App, consumer } from '../../../../src/app/index.js'
import type { ConsumerOffset } from '../../../../src/app/model/consumer/partition.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../../src/client/types.js'
import type { Version } from '../../../../src/common/base/ids.js'
import { versionMs } from '../../../../src/common/base/version.js'
import { APP, ON_PURPOSE } from '../model.js'
import type { World } from '../world.js'
import type { ItemCommit } from './history.js'
import { ITEM, type Item, type itemEntity, type Release, withBand } from './model.js'

const MIRROR = 'mirror'

type Delivery = Pick<ItemCommit, 'revision' | 'events' | 'state'> & { readonly initial: boolean }

/** A consumer that a deploy adds. It starts from the states of the items, and stores everything that it gets. */
export class Mirror {
  readonly #world: World
  readonly #db: Holdfast

  constructor(world: World, db: Holdfast) {
    this.#world = world
    this.#db = db
  }

  define(source: ReturnType<typeof itemEntity>, { version }: Release, fails: () => boolean) {
    const world = this.#world
    const options = { source, from: 'state', partitions: 1, maxAttempts: 1, batch: { maxSize: 4 } } as const
    return consumer(MIRROR, options, async (batch, ctx) => {
      for (const { id, revision, events, state, initial = false } of batch) {
        if (fails()) throw new Error(ON_PURPOSE)
        if (state !== undefined && state.band !== (version === 2 ? withBand(state).band : undefined))
          world.report([`version ${version} of the consumer got the state ${JSON.stringify(state)}`])
        delete state?.band
        const count = (await ctx.get<number>(['counts', id])) ?? 0
        ctx.put(['counts', id], count + 1)
        ctx.put(['deliveries', id, count], { revision, events, state: state ?? null, initial } satisfies Delivery)
      }
    })
  }

  async outstanding(app: App): Promise<string[]> {
    const { lag, isStopped, deadLetters } = await app.consumer(MIRROR).status()
    return (lag > 0 && !isStopped) || deadLetters.length > 0
      ? [`the consumer has ${JSON.stringify({ lag, deadLetters })}`]
      : []
  }

  /** Checks that the consumer got each item's state as of its origin, and then exactly the later changes. */
  async audit(app: App, history: readonly ItemCommit[]): Promise<void> {
    const world = this.#world
    const origin = (await this.#db.get<ConsumerOffset>(keys.origin({ app: APP, type: MIRROR, number: 0 }, ITEM, 1)))!
    const { missed } = await app.consumer(MIRROR).status()
    if (missed > 0 && (await this.#wasRegisteredLate(origin, history))) return world.count('consumers registered late')
    if (missed > 0) world.report([`the consumer missed ${missed} commits`])
    const delivered = new Map<unknown, Delivery[]>()
    for await (const { key, value } of app.consumer(MIRROR).rows<Delivery>(['deliveries'])) {
      delivered.set(key[1], [...(delivered.get(key[1]) ?? []), value])
      world.count(value.initial ? 'initial states consumed' : 'later states consumed')
    }
    for (const id of new Set(history.map((commit) => commit.id))) {
      const actual = delivered.get(id) ?? []
      const expected = [
        ...expectedDeliveries(
          history.filter((commit) => commit.id === id),
          origin,
        ),
      ]
      if (!isDeepStrictEqual(actual, expected))
        world.report([
          `for ${id}, the consumer got\n${JSON.stringify(actual)}\ninstead of\n${JSON.stringify(expected)}`,
        ])
    }
  }

  /** Whether faults delayed the registration, which starts the hold, until a commit after the origin could expire. */
  async #wasRegisteredLate(origin: ConsumerOffset, history: readonly ItemCommit[]): Promise<boolean> {
    const registered = (await this.#db.getEntry(keys.entityTypes(APP, MIRROR)))!
    const first = history.find((commit) => isAfter(origin, commit)) ?? registered
    return versionMs(registered.version as Version) - versionMs(first.version as Version) > this.#world.plan.retentionMs
  }
}

function isAfter({ positions }: ConsumerOffset, { shard, version }: ItemCommit): boolean {
  return version > positions[shard]!.after
}

function* expectedDeliveries(commits: readonly ItemCommit[], origin: ConsumerOffset): Generator<Delivery> {
  const start = commits.findLast((commit) => !isAfter(origin, commit))
  let before: Item | null = start?.state ?? null
  if (start?.state) yield { revision: start.revision, events: [], state: start.state, initial: true }
  for (const { revision, events, state } of commits.filter((commit) => isAfter(origin, commit))) {
    if (state !== before) yield { revision, events, state, initial: false }
    before = state
  }
}
