/** A worker thread that runs all bots. Each bot watches its own view of its table, as a browser would. */
import { on } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { play } from '../../../examples/cards/bot.js'
import { BREAK_MS } from '../../../examples/cards/table.js'
import { waitUntil } from '../../../jepsen-like-tests/cluster/processes.js'
import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { Referee } from './referee.js'
import type { PeriodStats, PlayersOptions, PlayersReport } from './types.js'

const TABLE_START_INTERVAL_MS = 8
const TIMEOUT_MS = 60_000

const { endpoints, tables: count, thinkMs } = workerData as PlayersOptions
const db = await connect({ endpoints, timeout: TIMEOUT_MS })
const app = await createApp(db, { name: 'cards', timeout: TIMEOUT_MS })
const referee = new Referee()
const newPeriod = () => ({ startMs: performance.now(), longestPauseMs: 0, moves: 0 })
let period = newPeriod()

/**
 * Runs three bots at one table and measures its pauses. A pause lasts from one bot's move until the next bot sees that
 * it is its turn, minus the break between rounds. It therefore includes the command, the timer that deals, and the view
 * update.
 */
class BotTable {
  /** When a bot last saw that it was its turn. */
  lastTurnMs = 0
  #lastMove: { round: number; atMs: number } | null = null
  readonly #stop = new AbortController()
  readonly #bots: Promise<void>[]

  constructor(table: string) {
    this.#bots = ['a', 'b', 'c'].map((seat) =>
      play(app, {
        table,
        name: `${table}${seat}`,
        signal: this.#stop.signal,
        think: (round) => this.#think(round),
        onBet: (bet) => referee.acknowledge(table, bet),
      }),
    )
  }

  async end(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#bots)
  }

  async #think(round: number): Promise<void> {
    const last = this.#lastMove
    this.lastTurnMs = performance.now()
    if (last !== null) {
      period.longestPauseMs = Math.max(
        period.longestPauseMs,
        this.lastTurnMs - last.atMs - (round > last.round ? BREAK_MS : 0),
      )
    }
    await sleep(thinkMs * (0.5 + Math.random()))
    this.#lastMove = { round, atMs: performance.now() }
    period.moves++
  }
}

const tables: BotTable[] = []
while (tables.length < count) {
  tables.push(new BotTable(`t-${tables.length}`))
  await sleep(TABLE_START_INTERVAL_MS)
}
for await (const [request] of on(parentPort!, 'message')) {
  parentPort!.postMessage(await (request === 'stats' ? endPeriod() : endGame()))
}

async function endPeriod(): Promise<PeriodStats> {
  const requestedMs = performance.now()
  await waitUntil(
    'a turn at every table',
    TIMEOUT_MS,
    async () => tables.every(({ lastTurnMs }) => lastTurnMs > requestedMs) || null,
  )
  const { startMs, longestPauseMs, moves } = period
  period = newPeriod()
  return {
    longestPauseMs: Math.round(longestPauseMs),
    movesPerSecond: Math.round((1_000 * moves) / (period.startMs - startMs)),
  }
}

async function endGame(): Promise<PlayersReport> {
  await Promise.all(tables.map((table) => table.end()))
  return { bets: referee.bets, violations: await referee.violations(db) }
}
