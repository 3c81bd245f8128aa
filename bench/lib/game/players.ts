/** A thread with all bots. Each watches its own view of its table, like a person. */
import { on } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { play } from '../../../examples/cards/bot.js'
import { BREAK_MS } from '../../../examples/cards/table.js'
import { eventually } from '../../../jepsen-like-tests/cluster/processes.js'
import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { Referee } from './referee.js'
import type { Period, PlayersData, PlayersReport } from './types.js'

const OPENING_MS_PER_TABLE = 8
const DEADLINE_MS = 60_000

const { endpoints, tables: count, thinkMs } = workerData as PlayersData
const db = await connect({ endpoints, timeout: DEADLINE_MS })
const app = await createApp(db, { name: 'cards', timeout: DEADLINE_MS })
const referee = new Referee()
const newPeriod = () => ({ startMs: performance.now(), longestMs: 0, moves: 0 })
let period = newPeriod()

/**
 * A pause lasts from a bot's move until the next bot sees that it is in turn, without the break between rounds. So it
 * covers the call, the timer that deals, and the watcher.
 */
class PlayedTable {
  /** When the last pause ended. */
  turnMs = 0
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
    this.turnMs = performance.now()
    if (last !== null) {
      period.longestMs = Math.max(period.longestMs, this.turnMs - last.atMs - (round > last.round ? BREAK_MS : 0))
    }
    await sleep(thinkMs * (0.5 + Math.random()))
    this.#lastMove = { round, atMs: performance.now() }
    period.moves++
  }
}

const tables: PlayedTable[] = []
while (tables.length < count) {
  tables.push(new PlayedTable(`t-${tables.length}`))
  await sleep(OPENING_MS_PER_TABLE)
}
for await (const [question] of on(parentPort!, 'message')) {
  parentPort!.postMessage(await (question === 'period' ? endPeriod() : endGame()))
}

async function endPeriod(): Promise<Period> {
  const askedMs = performance.now()
  await eventually(
    'a turn at every table',
    DEADLINE_MS,
    async () => tables.every(({ turnMs }) => turnMs > askedMs) || null,
  )
  const { startMs, longestMs, moves } = period
  period = newPeriod()
  return { longestMs: Math.round(longestMs), movesPerSecond: Math.round((1_000 * moves) / (period.startMs - startMs)) }
}

async function endGame(): Promise<PlayersReport> {
  await Promise.all(tables.map((table) => table.end()))
  return { bets: referee.bets, violations: await referee.violations(db) }
}
