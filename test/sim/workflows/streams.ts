import { isDeepStrictEqual as isEqual } from 'node:util'
import { type App, consumer, entity, task, workflow } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { expectPassing } from './graphs.js'

const IDS = ['a', 'b', '\uffee', '😀']
const BURSTS = 12

function listKind(kind: string, groups: number) {
  return entity(
    kind,
    { groups, initial: (): number[] => [], events: { added: (list, item: number) => list.push(item) } },
    { commands: { add: (t, item: number) => t.emit('added', item), idle() {} }, views: { items: (list) => list } },
  )
}

/** Lists, and a consumer that copies them twice: into its rows, and by messages. Also runs that are soon erased. */
export class Streams {
  readonly hosted
  readonly consumer
  readonly #world: World
  readonly #random: SeededRandom
  /** The keys under which the task of each brief run was called. */
  readonly #keys = new Map<string, Set<string>>()

  constructor(world: World) {
    const random = world.cluster.random.fork('streams')
    const { groups } = world.plan
    const [List, Copy] = [listKind('list', groups), listKind('copy', 1)]
    const note = task(
      'note',
      {},
      ({ id, key }) => void this.#keys.set(id, (this.#keys.get(id) ?? new Set<string>()).add(key)),
    )
    const batch = {
      most: random.pick([1, 3, 500]),
      bytes: random.pick([200, 100_000]),
      lingerMs: random.pick([0, 200]),
    }
    const options = {
      of: List,
      parallel: 1 + random.below(groups),
      batch,
      tries: random.pick([1, 2]),
      within: '2s',
    } as const
    const poison = random.pick([5, 13, 1_000])
    this.#world = world
    this.#random = random
    this.hosted = { List, Copy, note, brief: workflow('brief', { groups: 1, keep: '1s' }, (w) => w.run(note)) }
    this.consumer = consumer('copier', options, async (commits, out) => {
      if (commits.length > batch.most) world.report([`a batch has ${commits.length} commits`])
      for (const { id, events } of commits) {
        const [, item] = events[0]!
        out.put([id], [...((await out.get<number[]>([id])) ?? []), item])
        out.send(Copy, id).add(item)
        if (!world.isHealed && (item % poison === 0 || random.chance(0.03))) throw new Error(ON_PURPOSE)
      }
    })
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const { List, brief } = this.hosted
    const calls: Promise<unknown>[] = []
    for (let burst = 0; burst < BURSTS; burst++) {
      await this.#world.sleep(random.between(0, (1.6 * this.#world.plan.store.healedMs) / BURSTS))
      for (let left = random.pick([1, 1, 5]); left > 0; left--) {
        const list = app.entity(List, random.pick(IDS))
        calls.push((random.chance(0.1) ? list.idle() : list.add(calls.length + 1)).catch(expectPassing))
      }
      if (random.chance(0.4)) calls.push(app.start(brief, {}).catch(expectPassing))
    }
    await Promise.all(calls)
  }

  async unrest(app: App): Promise<string[]> {
    const { List, Copy, brief } = this.hosted
    const copier = app.consumer(this.consumer)
    const { behind, setAside, gaps } = await copier.status()
    const { running, completed } = await app.runs({ of: brief }).counts()
    if (setAside.length > 0) await copier.retry().catch(expectPassing)
    if (behind + setAside.length + gaps > 0) return [`the consumer has ${JSON.stringify({ behind, setAside, gaps })}`]
    if (running > 0 || (completed > 0 && 'wakePeriodMs' in this.#world.plan.limits))
      return ['a brief run is not erased']
    const rows = new Map<unknown, unknown>()
    for await (const { key, value } of copier.rows()) rows.set(key[0], value)
    for (const id of IDS) {
      const lists = [
        await app.entity(List, id).look('items'),
        rows.get(id) ?? [],
        await app.entity(Copy, id).look('items'),
      ]
      if (lists.some((list) => !isEqual(list, lists[0])))
        return [`list ${id}, its row and its copy are ${JSON.stringify(lists)}`]
    }
    return []
  }

  async audit(app: App): Promise<void> {
    const world = this.#world
    for (const [id, { size }] of this.#keys)
      if (size > 1) world.report([`the brief run ${id} was started ${size} times`])
    for await (const { value } of app.consumer(this.consumer).rows<number[]>()) world.count('consumed', value.length)
    world.count('erased', this.#keys.size - (await app.runs({ of: 'brief' }).counts()).completed)
    world.count(
      'set aside',
      world.hosts.all.flatMap(({ logs }) => logs).filter((line) => line.includes('is set aside')).length,
    )
  }
}
