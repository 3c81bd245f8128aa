import { isDeepStrictEqual as isEqual } from 'node:util'
import { type App, consumer, entity, graph, task } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const IDS = ['a', 'b', '\uffee', '😀']
const BURSTS = 12

function listType(type: string, shards: number) {
  return entity(
    type,
    { shards, initialState: (): number[] => [], events: { added: (list, item: number) => list.push(item) } },
    { commands: { add: (ctx, item: number) => ctx.emit('added', item), idle() {} }, views: { items: (list) => list } },
  )
}

/**
 * A workload that appends to list entities while a consumer copies them twice: into its own rows, and by message into
 * other entities. It also starts runs with a short retention, to exercise their deletion.
 */
export class ConsumerWorkload {
  readonly hosted
  readonly consumer
  readonly #world: World
  readonly #random: SeededRandom
  /** The idempotency keys that the task of each short-lived run has seen, by run id. */
  readonly #keys = new Map<string, Set<string>>()

  constructor(world: World) {
    const random = world.cluster.random.fork('streams')
    const { shards } = world.plan
    const [List, Copy] = [listType('list', shards), listType('copy', 1)]
    const note = task(
      'note',
      ({ runId, idempotencyKey }) =>
        void this.#keys.set(runId, (this.#keys.get(runId) ?? new Set<string>()).add(idempotencyKey)),
    )
    const batch = {
      maxSize: random.pick([1, 3, 500]),
      maxBytes: random.pick([200, 100_000]),
      linger: random.pick([0, 200]),
    }
    const options = {
      source: List,
      partitions: 1 + random.below(shards),
      batch,
      maxAttempts: random.pick([1, 2]),
      timeout: '2s',
    } as const
    const poison = random.pick([5, 13, 1_000])
    this.#world = world
    this.#random = random
    this.hosted = {
      List,
      Copy,
      note,
      shortLived: graph('brief', { shards: 1, retention: '1s' }, (w) => w.run(note)),
    }
    this.consumer = consumer('copier', options, async (commits, ctx) => {
      if (commits.length > batch.maxSize) world.report([`a batch has ${commits.length} commits`])
      for (const { id, events } of commits) {
        const [, item] = events[0]!
        ctx.put([id], [...((await ctx.get<number[]>([id])) ?? []), item])
        ctx.send(Copy, id).add(item)
        if (!world.isHealed && (item % poison === 0 || random.chance(0.03))) throw new Error(ON_PURPOSE)
      }
    })
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const { List, shortLived } = this.hosted
    const calls: Promise<unknown>[] = []
    for (let burst = 0; burst < BURSTS; burst++) {
      await this.#world.sleep(random.between(0, (1.6 * this.#world.plan.store.healedMs) / BURSTS))
      for (let left = random.pick([1, 1, 5]); left > 0; left--) {
        const list = app.entity(List, random.pick(IDS))
        calls.push((random.chance(0.1) ? list.idle() : list.add(calls.length + 1)).catch(ignoreExpectedError))
      }
      if (random.chance(0.4)) calls.push(app.start(shortLived).catch(ignoreExpectedError))
    }
    await Promise.all(calls)
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const { List, Copy, shortLived } = this.hosted
    const copier = app.consumer(this.consumer)
    const { lag, deadLetters, missed } = await copier.status()
    const { running, completed } = await app.listRuns({ workflow: shortLived }).counts()
    if (deadLetters.length > 0) await copier.retry().catch(ignoreExpectedError)
    if (lag + deadLetters.length + missed > 0)
      return [`the consumer has ${JSON.stringify({ lag, deadLetters, missed })}`]
    if (running > 0 || (completed > 0 && 'timerIndexPeriodMs' in this.#world.plan.limits))
      return ['a short-lived run is not erased']
    const rows = new Map<unknown, unknown>()
    for await (const { key, value } of copier.rows()) rows.set(key[0], value)
    for (const id of IDS) {
      const lists = [
        await app.entity(List, id).query('items'),
        rows.get(id) ?? [],
        await app.entity(Copy, id).query('items'),
      ]
      if (lists.some((list) => !isEqual(list, lists[0])))
        return [`list ${id}, its row and its copy are ${JSON.stringify(lists)}`]
    }
    return []
  }

  async verify(app: App): Promise<void> {
    const world = this.#world
    for (const [id, { size }] of this.#keys)
      if (size > 1) world.report([`the short-lived run ${id} was started ${size} times`])
    for await (const { value } of app.consumer(this.consumer).rows<number[]>()) world.count('consumed', value.length)
    world.count('erased', this.#keys.size - (await app.listRuns({ workflow: 'brief' }).counts()).completed)
    world.count(
      'dead-lettered',
      world.hosts.all.flatMap(({ logs }) => logs).filter((line) => line.includes('was dead-lettered')).length,
    )
  }
}
