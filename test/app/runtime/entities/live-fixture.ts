import { z } from 'zod'
import { type App, entity } from '../../../../src/app/index.js'
import type { Checkpoint } from '../../../../src/app/model/entity/live/types.js'
import { keys, type ShardRecord } from '../../../../src/app/model/entity/rows.js'
import { viewPollerOf } from '../../../../src/app/runtime/host/app.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { type Fixture, scenario } from './fixtures.js'

export const SHARD = { app: 'test', type: 'room', number: 0 }

export interface World {
  ticks: number
  /** The number of points that ticks have committed. */
  points: number
  inputs: Record<string, string>
}

/** Lets a test see and steer the code on the hosts. */
export class Probe {
  /** The value of `ticks` after each tick that has run. */
  readonly ticks: number[] = []
  views = 0
  isBroken = false
  /** Whether ticks leave the live state unchanged. */
  isIdle = false
  /** The next tick scores a point. */
  scoresNext = false
  /** Each tick sends this text to the mailbox. */
  letter: string | null = null
}

export const Mailbox = entity(
  'mailbox',
  { initialState: () => ({}), events: {} },
  { commands: { put(_ctx, _letter: string) {} } },
)

export function liveRoom(probe: Probe, version = 1) {
  const counted = <T>(value: T): T => {
    probe.views++
    return value
  }
  return entity(
    'room',
    { shards: 1, version, initialState: () => ({ score: 0 }), events: { scored: (state) => void state.score++ } },
    {
      commands: {
        open() {},
        close: (ctx) => ctx.delete(),
        crash(ctx): void {
          ctx.emit('scored')
          throw new Error('a bug')
        },
      },
      views: { score: (state) => state.score },
      live: {
        input: z.string(),
        initialState: (): World => ({ ticks: 0, points: 0, inputs: {} }),
        tick(ctx, world) {
          if (probe.isIdle) return
          world.ticks++
          world.inputs = Object.fromEntries(ctx.inputs)
          if (probe.isBroken) throw new Error('a bug')
          if (probe.letter !== null) ctx.send(Mailbox, 'a').put(probe.letter)
          if (probe.scoresNext) {
            probe.scoresNext = false
            world.points++
            ctx.emit('scored')
          }
          probe.ticks.push(world.ticks)
        },
        views: {
          world: (world) => counted(world),
          mine: {
            perCaller: ({ state, caller }) =>
              counted({ ticks: state.ticks, input: state.inputs[caller ?? ''] ?? null }),
          },
        },
      },
    },
  )
}

/** Follows a live view of the room 'a', as a socket does. */
export class Watcher<T = World> {
  readonly values: T[] = []
  readonly resets: T[] = []
  error: unknown = null
  /** The watcher reads no further until this resolves. */
  stall: Promise<unknown> | null = null

  constructor(server: App, view = 'world', viewer: string | null = null) {
    const changes = viewPollerOf(server).watch({ type: 'room', id: 'a', view: [view], caller: viewer, isLive: true })
    const read = async () => {
      for await (const change of changes) {
        this.values.push([...change.valuesAfter(this.last)].at(-1)!.value as T)
        if (change.isNewFeed) this.resets.push(this.last)
        await this.stall
      }
    }
    read().catch((error) => {
      this.error = error
    })
  }

  get last(): T {
    return this.values.at(-1)!
  }
}

export interface LiveFixture extends Fixture {
  readonly probe: Probe
  readonly room: ReturnType<typeof roomOf>
  sleep(ms: number): Promise<void>
  checkpoint(): Promise<World | undefined>
  record(): Promise<ShardRecord>
  owner(): Promise<SimulatedHost>
}

const roomOf = (app: App) => app.entity(liveRoom(new Probe()), 'a')

/** Runs a scenario in which the room 'a' exists. */
export function inLiveRoom(
  options: Omit<Parameters<typeof scenario>[0], 'modules'>,
  body: (fixture: LiveFixture) => Promise<void>,
): Promise<void> {
  const probe = new Probe()
  return scenario({ modules: [liveRoom(probe)], ...options }, async (fixture) => {
    const { cluster, app, hosts } = fixture
    const sleep = (ms: number) => cluster.clock.sleep(ms)
    const record = async () => (await cluster.db.get<ShardRecord>(keys.shardRecord(SHARD)))!
    const owner = async () => {
      const { claimId } = await record()
      return hosts.find(({ host }) => claimId.startsWith(`${host}.`))!
    }
    const checkpoint = async () =>
      (await cluster.db.get<Checkpoint>(keys.index(SHARD, 'live', 'a')))?.state as World | undefined
    await sleep(hosts.length > 1 ? 2_000 : 0)
    await roomOf(app).open()
    await body({ ...fixture, probe, room: roomOf(app), sleep, checkpoint, record, owner })
  })
}
