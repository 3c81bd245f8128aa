// Measures how the cost of a change depends on the size of the state and of the audience. One process is the host and the
// gateway, and its CPU time is reported. This process runs all pages, with the real client over real sockets.
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../src/app/index.js'
import { type Client, connect } from '../../src/browser/index.js'
import type { httpOptions } from '../lib/apps/views.js'
import { forEachConcurrently } from '../lib/load.js'
import { schedulerTotals } from '../lib/process-stats.js'
import { Bots } from '../lib/realtime/bots.js'
import { startSelfManaged } from '../lib/realtime/holdfast.js'
import { Meter } from '../lib/realtime/meter.js'
import { ROOM_PLAYERS } from '../lib/realtime/rules.js'
import type { GameServer } from '../lib/realtime/server.js'
import { measureReducers } from '../lib/reducer-costs.js'
import { printTable } from '../lib/report.js'

const SECONDS = 3
const WARM_UP_CHANGES = 1_500
const WAIT_MS = 60_000

interface Setup {
  readonly server: GameServer
  readonly app: App
  readonly changes: number
}

type Page = Client<typeof httpOptions>

await runCommand(
  {
    name: 'bench -- views',
    about: 'Measures the cost of a change with large states, many watchers and many moving objects. Needs Linux.',
    settings: {
      watchers: { value: 2_000, min: 1, max: 10_000, about: 'signed-in users who watch one chat' },
      changes: { value: 300, min: 10, max: 10_000, about: 'changes of each list, after as many to warm up' },
    },
    secondsMax: ({ changes }) => 300 + changes,
  },
  async ({ watchers, changes }, scope) => {
    const cluster = await ProcessCluster.start({
      onCreated: (created) => scope.defer('a cluster', () => created.stop()),
    })
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const server = await startSelfManaged({ cluster, db }, 'views', scope, 'views')
    const app = await createApp(db, { name: 'views' })
    scope.defer('the app client', () => app.close())
    const setup = { server, app, changes }

    // Until V8 has compiled the path of a command, that would dominate the small cases, and flatter the ratios.
    const cold = await measureList({ ...setup, changes: WARM_UP_CHANGES }, { rows: 5, command: 'like', watchers: 1 })
    const edit = await measureList(setup, { rows: 5_000, command: 'like', watchers: 0 })
    const move = await measureList(setup, { rows: 5_000, command: 'post', watchers: 0 })
    const large = await measureList(setup, { rows: 8_000, command: 'like', watchers: 1 })
    const small = await measureList(setup, { rows: 10, command: 'like', watchers: 1 })
    const frame = await measureSwarm(server)
    const gameBytes = await measureGame(server)
    // This comes last, because its sockets leave much garbage.
    const chat = await measureList({ ...setup, changes: 10 }, { rows: 20, command: 'post', watchers })
    await server.stop()
    const ms = (value: number) => `${value.toFixed(2)} ms`
    printTable(
      ['case', 'cost', 'in comparison'],
      [
        [`a message to ${watchers} signed-in watchers`, ms(chat), `${((1_000 * chat) / watchers).toFixed(0)} µs each`],
        ['one field of a watched list of 800 KB', ms(large), `${(large / small).toFixed(1)} times that of 1 KB`],
        [
          'one field of a small watched list, during the warm-up',
          ms(cold),
          `${(cold / small).toFixed(1)} times the warm cost`,
        ],
        ['push and shift on 5,000 items', ms(move), `${(move / edit).toFixed(1)} times one edit`],
        ['the game of `realtime`, per player', `${gameBytes.toFixed(0)} bytes/s`, ''],
        [`a frame of 1,000 moving objects, ${ROOM_PLAYERS} views`, ms(frame), ''],
        ...measureReducers().map(({ name, plainMs, reducerMs }) => [
          `only the reducer, 5,000 items: ${name}`,
          ms(reducerMs),
          `${plainMs.toFixed(3)} ms on plain objects`,
        ]),
      ],
    )
    return null
  },
)

function cpuMsOf({ hostPids }: GameServer): number {
  return schedulerTotals(hostPids).cpuUs / 1_000
}

async function withPages<T>({ urls }: GameServer, count: number, action: (pages: Page[]) => Promise<T>): Promise<T> {
  const pages = Array.from({ length: count }, (_, n): Page => connect(urls[0]!, { WebSocket, token: () => `user${n}` }))
  try {
    return await action(pages)
  } finally {
    for (const page of pages) page.close()
  }
}

/** Returns the CPU time of one command. Each command waits until all watchers have seen the one before. */
function measureList(
  { server, app, changes }: Setup,
  { rows, command, watchers }: { rows: number; command: 'like' | 'post'; watchers: number },
): Promise<number> {
  const id = `${rows}-${command}`
  process.stderr.write(`measuring ${command} on ${rows} rows with ${watchers} watchers\n`)
  return withPages(server, watchers, async (pages) => {
    const waiters = new Map<Page, () => void>()
    const nextValueOf = (page: Page) => new Promise<void>((resolve) => waiters.set(page, resolve))
    await forEachConcurrently(watchers, (n) => {
      const page = pages[n]!
      page.entity('list', id).watch('rows', () => waiters.get(page)!())
      return nextValueOf(page)
    })
    const change = async () => {
      for (let n = 0; n < changes; n++)
        await Promise.all([...pages.map(nextValueOf), app.entity('list', id)[command]!((7_919 * n) % rows)])
    }
    await change()
    const before = cpuMsOf(server)
    await change()
    return (cpuMsOf(server) - before) / changes
  })
}

/** Returns the CPU time for each frame that all players get. */
function measureSwarm(server: GameServer): Promise<number> {
  return withPages(server, ROOM_PLAYERS, async (pages) => {
    let values = 0
    await pages[0]!.entity('swarm', 'a').open()
    for (const page of pages) page.entity('swarm', 'a').live.watch('sight', () => values++)
    await waitUntil('the players have warmed up', WAIT_MS, async () => values > 40 * ROOM_PLAYERS || null)
    const before = { cpuMs: cpuMsOf(server), values }
    await sleep(1_000 * SECONDS)
    return (ROOM_PLAYERS * (cpuMsOf(server) - before.cpuMs)) / (values - before.values)
  })
}

/** Returns the bytes per second that a player receives. */
async function measureGame(server: GameServer): Promise<number> {
  const meter = new Meter(server)
  const bots = new Bots()
  try {
    await bots.join(server, 1)
    await waitUntil('all bots are playing', WAIT_MS, async () => bots.arePlaying || null)
    // Other entities tick on until their players' presence has ended, and could make this one skip frames.
    await sleep(1_000 * SECONDS)
    return (await meter.measure(SECONDS)).bytesDown / ROOM_PLAYERS
  } finally {
    bots.stop()
    meter.close()
  }
}
