// Measures a multiplayer game and idle sockets, on Holdfast and on Colyseus. Holdfast is either deployed to two runners or
// one process, like Colyseus, and also has three nodes. This process runs all players, with the real client library of each system.
import { setTimeout as sleep } from 'node:timers/promises'
import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { messageOf, runCommand, type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { anonymousBytes } from '../lib/process-stats.js'
import { Bots, fillRooms } from '../lib/realtime/bots.js'
import { installColyseus, startColyseus } from '../lib/realtime/colyseus.js'
import { startDeployed, startSelfManaged } from '../lib/realtime/holdfast.js'
import { Meter, totalCpu } from '../lib/realtime/meter.js'
import { type IdleResult, printIdle, printRooms, type RoomsResult, summarizeRooms } from '../lib/realtime/report.js'
import { LOBBY_PLAYERS, ROOM_PLAYERS } from '../lib/realtime/rules.js'
import type { GameServer } from '../lib/realtime/server.js'
import { StoreWrites } from '../lib/realtime/store-writes.js'
import { sendResults } from '../lib/report.js'

const SYSTEMS = ['deployed', 'holdfast', 'colyseus']
/** Watching the store costs CPU time, so it has its own period. */
const WRITES_SECONDS = 3
/** Time for the last arrivals to be committed. */
const SETTLE_MS = 2_000

interface Options {
  readonly rooms: number
  readonly sockets: number
  readonly private: number
  readonly seconds: number
  readonly 'warm-up': number
}

interface System {
  /** Null if the system stores nothing. */
  readonly db: Holdfast | null
  start(app: string): Promise<GameServer>
}

await runCommand(
  {
    name: 'bench -- realtime',
    about:
      'Measures game rooms at 20 Hz and idle sockets, and checks that a room without goals writes only its checkpoints. Needs Linux.',
    settings: {
      systems: {
        value: SYSTEMS.join(),
        about: 'deployed has two runners with a host each, and holdfast is one host alone',
      },
      rooms: { value: 20, min: 0, max: 1_000, about: `rooms of ${ROOM_PLAYERS} players; 0 skips them` },
      sockets: { value: 10_000, min: 0, max: 10_000, about: 'idle sockets; 0 skips them' },
      private: { value: 0, min: 0, max: 10_000, about: 'how many of the idle sockets have a rule that asks an entity' },
      'warm-up': { value: 10, min: 0, max: 600, about: 'seconds of play before the rooms are measured' },
      seconds: { value: 6, min: 1, max: 600, about: 'duration of each measurement' },
    },
    secondsMax: (options) => SYSTEMS.length * (200 + options['warm-up'] + 2 * options.seconds),
  },
  async (options, scope) => {
    const rooms = new Map<string, RoomsResult>()
    const idle = new Map<string, IdleResult>()
    for (const name of parseSystems(options.systems)) {
      await withSystem(name, scope, async (system) => {
        process.stderr.write(`measuring ${name}\n`)
        if (options.rooms > 0) rooms.set(name, await measureRooms(system, options))
        if (options.sockets > 0) idle.set(name, await measureIdle(system, options))
      })
    }
    if (rooms.size > 0) printRooms(rooms, options.rooms)
    if (idle.size > 0) printIdle(idle, options.sockets)
    await sendResults(summarizeRooms(rooms, options.rooms))
    return [...rooms, ...idle].flatMap(([name, { violations }]) => violations.map((each) => `${name}: ${each}`))
  },
)

function parseSystems(names: string): string[] {
  const unknown = names.split(',').find((name) => !SYSTEMS.includes(name))
  if (unknown !== undefined) throw new UsageError(`--systems: expected some of ${SYSTEMS.join(', ')}, got ${unknown}`)
  return names.split(',')
}

async function withSystem(name: string, scope: Scope, action: (system: System) => Promise<void>): Promise<void> {
  if (name === 'colyseus') {
    const skip = (error: unknown) => void process.stderr.write(`skipping Colyseus: ${messageOf(error).trim()}\n`)
    const installation = await installColyseus().catch(skip)
    if (installation !== undefined) await action({ db: null, start: () => startColyseus(installation, scope) })
    return
  }
  const cluster = await ProcessCluster.start({ onCreated: (created) => scope.defer('a cluster', () => created.stop()) })
  const db = await cluster.connect()
  const start = name === 'deployed' ? startDeployed : startSelfManaged
  await action({ db, start: (app) => start({ cluster, db }, app, scope) })
  await db.close()
  await cluster.stop()
}

async function measureRooms({ db, start }: System, options: Options): Promise<RoomsResult> {
  const server = await start('rooms')
  const meter = new Meter(server)
  const bots = new Bots()
  try {
    await bots.join(server, options.rooms)
    await waitUntil('all bots are playing', 60_000, async () => bots.arePlaying || null)
    // Rooms tick at a fixed rate, so a time is also a number of ticks and inputs.
    const cold = options['warm-up'] > 0 ? await meter.measure(options['warm-up']) : null
    const endObservation = bots.observe()
    const usage = await meter.measure(options.seconds)
    const play = endObservation()
    if (cold !== null)
      console.log(`cores of all servers: ${totalCpu(cold).toFixed(2)} cold, ${totalCpu(usage).toFixed(2)} warm`)
    if (db === null) return { usage, play, writes: null, violations: [] }
    const writes = await StoreWrites.over(db, WRITES_SECONDS)
    await expectGoalToBeStored(db, bots)
    return { usage, play, writes, violations: writes.violations(options.rooms) }
  } finally {
    bots.stop()
    meter.close()
    await server.stop()
  }
}

/** Shows that the check of the writes can fail. */
async function expectGoalToBeStored(db: Holdfast, bots: Bots): Promise<void> {
  await waitUntil('a goal shows among the writes', 30_000, async () => {
    bots.scoreGoal()
    const { otherKeys } = await StoreWrites.over(db, 0.5)
    return otherKeys.some((key) => key.includes('"room"')) || null
  })
}

/** Memory is the growth of a new process, as the operating system sees it. So it includes uncollected garbage. */
async function measureIdle({ start }: System, options: Options): Promise<IdleResult> {
  const { sockets, seconds } = options
  const server = await start('idle')
  const meter = new Meter(server)
  const memoryOf = (pids: readonly number[]) => pids.reduce((sum, pid) => sum + anonymousBytes(pid), 0)
  const before = { host: memoryOf(server.hostPids), runner: memoryOf(server.runnerPids) }
  try {
    const startMs = performance.now()
    await fillRooms({ players: sockets, size: LOBBY_PLAYERS }, (seat) => {
      const isPrivate = seat.room * LOBBY_PLAYERS + seat.player < options.private
      return server.idle(seat, isPrivate ? 'privateTopic' : 'topic')
    })
    process.stderr.write(`opened ${sockets} sockets in ${Math.round((performance.now() - startMs) / 1_000)} s\n`)
    await sleep(SETTLE_MS)
    const { opened } = meter
    const usage = await meter.measure(seconds)
    const violations: string[] = []
    if (meter.sockets.length < sockets)
      violations.push(`only ${meter.sockets.length} of ${sockets} sockets stayed open`)
    if (meter.opened > opened) violations.push(`idle clients reconnected ${meter.opened - opened} times`)
    const hostBytes = memoryOf(server.hostPids) - before.host
    return { usage, hostBytes, runnerBytes: memoryOf(server.runnerPids) - before.runner, violations }
  } finally {
    meter.close()
    await server.stop()
  }
}
