// Changes each option of an entity type in both directions, and compares the effect on stored entities with "Changing an
// option" in docs/reference/state-changes.md. The durations are in changed-durations.slow.test.ts.
import { beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type EntityBehavior, type EntityModel, entity, RejectedError } from '../../../../src/app/index.js'
import { leasesOf } from '../../../../src/app/runtime/host/app.js'
import type { SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { withHost } from '../workflows/fixtures.js'
import { Releases, WAYS } from './deploys.js'
import { OPTIONS } from './measure.js'

type Option = keyof EntityModel<never, never> | keyof EntityBehavior<never, never, never, never>
type Log = { log: string[] }
type Context = { emit(name: 'logged', line: string): void; setTimer(name: string, after: string): void }

/** The entity `quiet` has logged 'a', `busy` has also logged 'b' since the change, and `overdue` has a due timer. */
interface Probe {
  readonly host: SimulatedHost
  readonly cluster: SimulatedCluster
  readonly type: string
  logOf(id: string): Promise<unknown>
  /** Returns the reply, or the code of the error. */
  call(id: string, command: string, ...args: unknown[]): Promise<unknown>
}

interface Row {
  readonly model?: object
  readonly behavior?: object
  probe(probe: Probe): Promise<unknown>
  /** What the probe finds once the setting has been added, and once it has been removed. */
  readonly added: unknown
  readonly removed: unknown
}

const log = (line: string) => (ctx: Context) => ctx.emit('logged', line)
const logs = ({ logOf }: Probe) => Promise.all(['quiet', 'busy', 'new'].map(logOf))
const COMMANDS = {
  add: (ctx: Context, line: string) => ctx.emit('logged', line),
  remind: (ctx: Context) => ctx.setTimer('ring', '1h'),
  refuse(): void {
    throw new RejectedError('NO')
  },
}

function define(type: string, { model, behavior }: Pick<Row, 'model' | 'behavior'>) {
  const events = { logged: (state: Log, line: string) => void state.log.push(line) }
  return entity(type, { shards: 1, initialState: (): Log => ({ log: [] }), events, ...model }, {
    commands: COMMANDS,
    timers: { ring: ring(type) },
    views: { log: (state: Log) => state.log },
    ...behavior,
  } as never)
}

function ring(type: string) {
  return (ctx: Context & { send(to: object, id: string): { refuse(): void } }) => {
    ctx.emit('logged', 'rang')
    ctx.send(define(type, {}), 'receiver').refuse()
  }
}

/** Connects a caller for a while, and returns the log once its grace has passed. */
async function visit({ host, cluster, type, logOf }: Probe): Promise<unknown> {
  const holder = { caller: 'ann', isResponsive: () => true, onRefused() {} }
  const lease = leasesOf(host).acquire({ type, id: 'quiet' }, holder)
  await cluster.clock.sleep('3s')
  lease.release()
  await cluster.clock.sleep('8s')
  return logOf('quiet')
}

type TestedElsewhere = 'retention' | 'expireAfter' | 'indexes' | 'shards' | 'migrations' | 'collections' | 'reads'

const ROWS: Record<Exclude<Option, TestedElsewhere>, Row> = {
  initialState: {
    model: { initialState: () => ({ log: ['first'] }) },
    probe: logs,
    added: [['a'], ['a', 'b'], ['first']],
    removed: [['first', 'a'], ['first', 'a', 'b'], []],
  },
  events: {
    model: { events: { logged: (state: Log, line: string) => void state.log.push(line.toUpperCase()) } },
    probe: logs,
    added: [['a'], ['a', 'B'], []],
    removed: [['A'], ['A', 'b'], []],
  },
  version: {
    model: { version: 2, migrations: { 1: (old: Log) => ({ log: [...old.log, 'migrated'] }) } },
    probe: logs,
    added: [['a', 'migrated'], ['a', 'migrated', 'b'], []],
    removed: ['UNAVAILABLE', 'UNAVAILABLE', []],
  },
  commands: {
    behavior: { commands: { ...COMMANDS, ping: () => 'pong' } },
    probe: ({ call }) => call('quiet', 'ping'),
    added: 'pong',
    removed: 'INVALID_ARGUMENT',
  },
  views: {
    behavior: { views: { log: (state: Log) => state.log.length } },
    probe: logs,
    added: [1, 2, 0],
    removed: [['a'], ['a', 'b'], []],
  },
  createdBy: {
    behavior: { createdBy: ['add', 'remind'] },
    probe: ({ call }) => Promise.all(['quiet', 'busy', 'new'].map((id) => call(id, 'refuse'))),
    added: ['NO', 'NO', 'NOT_FOUND'],
    removed: ['NO', 'NO', 'NO'],
  },
  schemas: {
    behavior: { schemas: { add: [z.string().max(1)] } },
    probe: async ({ call, logOf }) => [await call('quiet', 'add', 'long'), await logOf('quiet')],
    added: ['INVALID_ARGUMENT', ['a']],
    removed: [undefined, ['a', 'long']],
  },
  timers: {
    behavior: { timers: { ring: log('chimed') } },
    probe: ({ logOf }) => logOf('overdue'),
    added: ['chimed'],
    removed: ['rang'],
  },
  onRejected: {
    behavior: { onRejected: log('rejected') },
    probe: ({ logOf }) => logOf('overdue'),
    added: ['rang', 'rejected'],
    removed: ['rang'],
  },
  presence: {
    behavior: { presence: { onConnect: log('+'), onDisconnect: log('-') } },
    probe: visit,
    added: ['a', '+', '-'],
    removed: ['a'],
  },
  live: {
    behavior: {
      live: {
        interval: '1s',
        initialState: () => ({ ticks: 0 }),
        tick(ctx: Context, world: { ticks: number }) {
          world.ticks++
          if (world.ticks === 1) ctx.emit('logged', 'ticked')
        },
        views: {},
      },
    },
    probe: visit,
    added: ['a', 'ticked'],
    removed: ['a'],
  },
}

const CHANGES = Object.entries(ROWS).flatMap(([option, row]) =>
  (['added', 'removed'] as const).map((change) => ({ option, change, row, type: `${option}-${change}`.toLowerCase() })),
)

describe.each(WAYS)('$way', ({ isRollback, isPaused }) => {
  const found = new Map<string, unknown>()
  const release = (side: 'from' | 'to') =>
    CHANGES.map(({ type, row, change }) => define(type, (change === 'added') === (side === 'to') ? row : {}))

  beforeAll(
    () =>
      withHost(
        release(isRollback ? 'to' : 'from'),
        async (scenario) => {
          const { cluster } = scenario
          const releases = new Releases(scenario)
          const codeOf = ({ code }: { code: string }) => code
          const probeOf = (type: string): Probe => {
            const { host } = releases
            const handle = (id: string) => host.entity(type, id).withOptions({ timeout: '2s' })
            const call = (id: string, command: string, ...args: unknown[]) =>
              handle(id)[command]!(...args).catch(codeOf)
            return { host, cluster, type, call, logOf: (id) => handle(id).query('log').catch(codeOf) }
          }
          const callAll = (id: string, command: string, ...args: unknown[]) =>
            Promise.all(CHANGES.map(({ type }) => probeOf(type).call(id, command, ...args)))
          await callAll('earlier', 'add', 'a')
          if (isPaused) await releases.setPaused(true)
          await releases.deploy(release('from'))
          await Promise.all([callAll('quiet', 'add', 'a'), callAll('busy', 'add', 'a'), callAll('overdue', 'remind')])
          await releases.deploy(release('to'), '2h')
          await callAll('busy', 'add', 'b')
          if (isPaused) await releases.setPaused(false)
          await Promise.all(CHANGES.map(async ({ type, row }) => found.set(type, await row.probe(probeOf(type)))))
        },
        OPTIONS,
      ),
    60_000,
  )

  it.each(CHANGES)('applies a setting of $option that is $change', ({ type, row, change }) => {
    expect(found.get(type)).toEqual(row[change])
  })
})

it.each([
  [1, 2],
  [2, 1],
])('a change of shards from %i to %i is refused', (from, to) =>
  withHost([define('list', { model: { shards: from } })], async ({ addHost }) => {
    expect(await errorOf(addHost([define('list', { model: { shards: to } })]))).toMatch(
      /^FAILED_PRECONDITION.*set shards/,
    )
  }),
)
