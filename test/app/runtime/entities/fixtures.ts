import { type App, type Entity, type EntityModel, entity, RejectedError } from '../../../../src/app/index.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { keys, registryChange, shardNumber, suspensionRows } from '../../../../src/app/model/entity/rows.js'
import { decode } from '../../../../src/app/model/entity/values/values.js'
import type { Duration, HoldfastError } from '../../../../src/client/index.js'
import {
  type SimulatedAppOptions,
  type SimulatedCluster,
  type SimulatedHost,
  simulate,
} from '../../../../src/testing/index.js'

type Settings = Pick<EntityModel<unknown, unknown>, 'shards' | 'retention' | 'version'>

/** Defines a list entity, with commands that trigger each kind of failure. */
export function listEntity(settings: Settings = {}) {
  const List = entity(
    'list',
    {
      shards: 4,
      ...settings,
      initialState: () => ({ items: [] as unknown[] }),
      events: {
        added(s, item: unknown) {
          s.items.push(item)
        },
        cleared(s) {
          s.items = []
        },
      },
    },
    {
      commands: {
        add(ctx, item: unknown) {
          ctx.emit('added', item)
          return ctx.state.items.length
        },
        clear: (ctx) => ctx.emit('cleared'),
        ring: (ctx, name: string, delayMs: number | null) =>
          delayMs === null ? ctx.cancelTimer(name) : ctx.setTimer(name, delayMs),
        tell(ctx, to: string, command: 'add' | 'reject', items: unknown[]): void {
          for (const item of items) ctx.send(List, to)[command](item)
        },
        reject(_, details: unknown): void {
          throw new RejectedError('NO', details)
        },
        misbehave(ctx, how: 'throws' | 'rejects' | 'waits' | 'replies with a WeakMap' | 'replies too much'): unknown {
          ctx.emit('added', 'half')
          if (how === 'throws') throw new TypeError('a bug')
          if (how === 'rejects') throw new RejectedError('LATE')
          if (how === 'waits') return Promise.reject(new Error('later'))
          return how === 'replies with a WeakMap' ? new WeakMap() : 'x'.repeat(1_000_000)
        },
      },
      timers: {
        bell: (ctx) => ctx.emit('added', ctx.nowMs),
        bomb() {
          throw new Error('bang')
        },
      },
      views: { items: (s) => s.items },
    },
  )
  return List
}

export const List = listEntity()

export interface Fixture {
  readonly cluster: SimulatedCluster
  readonly hosts: readonly SimulatedHost[]
  readonly app: App
}

/** Runs a test on virtual time with hosts and a caller of the app 'test', then verifies all stored rows. */
export async function scenario(
  options: Pick<SimulatedAppOptions, 'modules' | 'limits'> & { readonly hosts?: number; readonly timeout?: Duration },
  body: (fixture: Fixture) => Promise<void>,
): Promise<void> {
  const { hosts: count = 1, modules = [List], limits = {}, timeout = 600_000 } = options
  const cluster = simulate({ seed: 1, nodes: 1 })
  const run = async () => {
    const hosts: SimulatedHost[] = []
    while (hosts.length < count) hosts.push(await cluster.host({ name: 'test', modules, limits }))
    await body({ cluster, hosts, app: await cluster.app({ name: 'test', limits }) })
  }
  await cluster.run(run, { timeout })
  await cluster.verify()
}

/** Suspends an entity as the watchdog does, from its next load on. */
export async function suspend({ db }: SimulatedCluster, definition: Entity, id: string): Promise<void> {
  const { type, shards } = definitionOf(definition)
  const rows = suspensionRows(
    { shard: { app: 'test', type, number: shardNumber(id, shards) }, id },
    { reason: 'an endless loop' },
  )
  await db.batch(rows.map(({ key, value }) => ({ put: key, value: decode(value!) })))
}

/** Stores the format of an app, and waits until its processes know it. */
export async function setAppFormat({ db, clock }: SimulatedCluster, format: number, app = 'test'): Promise<void> {
  await db.batch([{ put: keys.format(app), value: format }, registryChange(app)], { codec: 'msgpack' })
  await clock.sleep('5s')
}

/** Resolves with `CODE: message` for a call that is expected to fail. */
export function errorOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'no error',
    ({ code, message }: HoldfastError) => `${code}: ${message}`,
  )
}

export const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1)

export async function take<T>(count: number, items: AsyncIterable<T>): Promise<T[]> {
  const taken: T[] = []
  for await (const item of items) if (taken.push(item) === count) break
  return taken
}
