import {
  type App,
  type ConsumerContext,
  consumer,
  entity,
  limit,
  NonRetryableError,
  type Priority,
  workflow,
} from '../../../src/app/index.js'
import { idInQueue } from '../../../src/app/model/workflow/api/queue-ids.js'
import { readLimits } from '../../../src/app/runtime/storage/inspect/limits.js'
import type { Holdfast } from '../../../src/client/types.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { APP, ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

/** Each starter has a key of its own. */
const STARTERS = ['an entity', 'a consumer', 'a caller'] as const
type Starter = (typeof STARTERS)[number]

export const ORDERED_EVENTS = STARTERS.map((starter) => `ordered runs of ${starter}`)

interface Parcel {
  readonly key: Starter
  /** Counts the starts for the key. */
  readonly n: number
  readonly does: 'nothing' | 'retries' | 'fails' | 'continues'
  readonly priority: Priority
}

/** Whether the workflow has an ordered limit, or the option `queue`. */
type Kind = 'limit' | 'queue'

/** The simulations choose their workloads by remainders of 5, 6 and 12, so this uses none of those. */
export function kindOfQueue(seed: number): Kind {
  return seed % 7 < 4 ? 'queue' : 'limit'
}

interface Size {
  readonly kind: Kind
  readonly bursts: number
  readonly runsPerBurst: number
}

/**
 * A workload of bursts of runs in ordered queues, which retry, fail, continue as new, and are cancelled or
 * terminated at random. For each key, the runs must begin in the order of their starts, and none may be lost.
 */
export class OrderedWorkload {
  readonly #world: World
  readonly #size: Size
  readonly #random: SeededRandom
  readonly #db: Holdfast
  /** The runs whose step has begun, in the order of their first attempts. */
  readonly #begun = new Map<string, Parcel>()
  /** The runs whose start has been acknowledged. */
  readonly #acknowledged = new Set<string>()
  /** The runs that may begin at any time, or never: they have been stopped, or the outcome of their start is unknown. */
  readonly #excused = new Set<string>()

  constructor(world: World, size: Size) {
    this.#world = world
    this.#size = size
    this.#random = world.cluster.random.fork('ordered')
    this.#db = world.cluster.client()
  }

  /** Returns what a host lists that has these versions of the workflow. The starters use the last one. */
  definitions(versions: readonly number[] = [1]): object[] {
    const workflows = versions.map((version) => this.#workflow(version))
    const start = (ctx: Pick<ConsumerContext, 'send'>, parcel: Parcel) =>
      ctx.send(workflows.at(-1)!, idOf(parcel)).start(parcel, { priority: parcel.priority })
    const depot = entity(
      'depot',
      { shards: 1, initialState: () => ({}), events: { received: (_state, _parcels: Parcel[]) => {} } },
      {
        commands: {
          ship(ctx, parcels: Parcel[]) {
            for (const parcel of parcels) start(ctx, parcel)
          },
          receive: (ctx, parcels: Parcel[]) => ctx.emit('received', parcels),
        },
      },
    )
    const courier = consumer('courier', { source: depot, partitions: 1, from: 'earliest' }, (batch, ctx) => {
      for (const [, parcels] of batch.flatMap(({ events }) => events)) for (const parcel of parcels) start(ctx, parcel)
    })
    return [...workflows, depot, courier]
  }

  async drive(app: App): Promise<void> {
    await Promise.all(STARTERS.map((key) => this.#driveKey(app, key)))
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const missing = [...this.#acknowledged].filter((id) => !this.#begun.has(id) && !this.#excused.has(id))
    const work = missing.map((id) => `the ordered run ${id} has not begun`)
    if (work.length > 0) return work
    for await (const { id, status } of app.listRuns({ workflow: 'shipment' }))
      if (status === 'running' || status === 'stuck') work.push(`shipment/${id} is ${status}`)
    for await (const status of readLimits(this.#db, APP, this.#size.kind === 'queue' ? 'queue:shipment' : 'line'))
      work.push(`a queue is left: ${JSON.stringify(status)}`)
    return work
  }

  verify(): void {
    const parcels = [...this.#begun].filter(([id]) => !this.#excused.has(id)).map(([, parcel]) => parcel)
    for (const starter of STARTERS) {
      const order = parcels.filter(({ key }) => key === starter).map(({ n }) => n)
      this.#world.count(`ordered runs of ${starter}`, order.length)
      const isSorted = order.every((n, at) => at === 0 || order[at - 1]! < n)
      if (!isSorted) this.#world.report([`the runs that ${starter} has started have begun in the order ${order}`])
    }
  }

  #workflow(version: number) {
    const line = limit('line', { concurrency: 1, perKey: true, ordered: true })
    const order =
      this.#size.kind === 'queue' ? { queue: ({ key }: Parcel) => key } : { limit: ({ key }: Parcel) => line.key(key) }
    const options = { version, shards: 2, onFailure: 'fail', ...order } as const
    return workflow('shipment', options, async (ctx, parcel: Parcel): Promise<void> => {
      if (parcel.does === 'continues') return ctx.continueAsNew({ ...parcel, does: 'nothing' })
      await ctx.step('ship', { maxAttempts: 100, backoff: { initial: 20, max: 100 } }, ({ attempt }) => {
        // A map keeps the position of a key that is set again.
        this.#begun.set(idOf(parcel), parcel)
        if (parcel.does === 'retries' && attempt === 1) throw new Error(ON_PURPOSE)
        if (parcel.does === 'fails') throw new NonRetryableError(ON_PURPOSE)
      })
    })
  }

  async #driveKey(app: App, key: Starter): Promise<void> {
    const random = this.#random
    const { bursts, runsPerBurst } = this.#size
    for (let burst = 0; burst < bursts; burst++) {
      await this.#world.sleep(random.between(0, this.#world.plan.store.healedMs / bursts))
      const parcels = Array.from({ length: runsPerBurst }, (_, at) =>
        this.#randomParcel(key, burst * runsPerBurst + at),
      )
      const depot = app.entity('depot', 'a')
      if (key === 'an entity') await this.#track(parcels, depot.ship!(parcels))
      else if (key === 'a consumer') await this.#track(parcels, depot.receive!(parcels))
      else
        for (const parcel of parcels) await this.#track([parcel], app.start('shipment', parcel, { id: idOf(parcel) }))
      if (random.chance(0.4)) await this.#stop(app, random.pick(parcels))
    }
  }

  #randomParcel(key: Starter, n: number): Parcel {
    const does = this.#random.pick(['nothing', 'nothing', 'retries', 'fails', 'continues'] as const)
    return { key, n, does, priority: this.#random.pick<Priority>([1, 3, 5]) }
  }

  async #track(parcels: readonly Parcel[], start: Promise<unknown>): Promise<void> {
    try {
      await start
      for (const parcel of parcels) this.#acknowledged.add(idOf(parcel))
    } catch (error) {
      ignoreExpectedError(error)
      for (const parcel of parcels) this.#excused.add(idOf(parcel))
    }
  }

  async #stop(app: App, parcel: Parcel): Promise<void> {
    const run = app.getRun('shipment', idOf(parcel))
    this.#excused.add(run.id)
    await (this.#random.chance(0.5) ? run.cancel() : run.terminate()).catch((error) => {
      // The start may still be in an outbox.
      if (error.code !== 'NOT_FOUND') ignoreExpectedError(error)
    })
  }
}

/** An ordered limit takes any id, so both kinds get the same. */
function idOf({ key, n }: Parcel): string {
  return idInQueue(key, `${key.split(' ')[1]}-${n}`)
}
