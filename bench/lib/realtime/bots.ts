import { createHistogram } from 'node:perf_hooks'
import { forEachConcurrently } from '../load.js'
import { type Input, ROOM_PLAYERS } from './rules.js'
import type { GameServer, Seat } from './server.js'

/** A bot changes its direction this often on average. The gaps are random, so that they do not follow the ticks. */
export const INPUTS_PER_SECOND = 4

export interface PlayStats {
  /** The rate at which the tick advanced on the slowest screen. */
  readonly ticksPerSecondMin: number
  /** The mean rate at which a screen got a new state. */
  readonly updatesPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

/** Seats players in rooms of the given size. The first player of each room comes before all others. */
export async function fillRooms(
  { players, size }: { players: number; size: number },
  join: (seat: Seat) => Promise<unknown>,
): Promise<void> {
  const seats = Array.from({ length: players }, (_, n) => ({ room: Math.floor(n / size), player: n % size }))
  for (const wave of [seats.filter(({ player }) => player === 0), seats.filter(({ player }) => player > 0)])
    await forEachConcurrently(wave.length, (n) => join(wave[n]!))
}

export class Bots {
  readonly #bots: Bot[] = []
  readonly #latenciesUs = createHistogram()

  /** Whether every bot has seen one of its inputs take effect. */
  get arePlaying(): boolean {
    return this.#bots.every(({ shownSequence }) => shownSequence > 0)
  }

  async join(server: GameServer, rooms: number): Promise<void> {
    await fillRooms({ players: rooms * ROOM_PLAYERS, size: ROOM_PLAYERS }, async (seat) => {
      const bot = new Bot((latencyMs) => this.#latenciesUs.record(Math.ceil(1_000 * latencyMs)))
      this.#bots.push(bot)
      bot.play(await server.play(seat, (tick, sequence) => bot.onScreen(tick, sequence)))
    })
  }

  /** Starts a measurement, and returns a function that ends it. */
  observe(): () => PlayStats {
    const starts = this.#bots.map(({ screen }) => screen)
    this.#latenciesUs.reset()
    return () => {
      const rates = this.#bots.map(({ screen }, n) => ratesBetween(starts[n]!, screen))
      return {
        ticksPerSecondMin: rates.reduce((min, { ticks }) => Math.min(min, ticks), Number.POSITIVE_INFINITY),
        updatesPerSecond: rates.reduce((sum, { updates }) => sum + updates, 0) / rates.length,
        p50Ms: this.#latenciesUs.percentile(50) / 1_000,
        p99Ms: this.#latenciesUs.percentile(99) / 1_000,
      }
    }
  }

  scoreGoal(): void {
    this.#bots[0]!.goals++
  }

  stop(): void {
    for (const bot of this.#bots) bot.stop()
  }
}

interface Screen {
  readonly tick: number
  readonly updates: number
  readonly atMs: number
}

function ratesBetween(start: Screen, end: Screen): { ticks: number; updates: number } {
  const seconds = (end.atMs - start.atMs) / 1_000
  return { ticks: (end.tick - start.tick) / seconds, updates: (end.updates - start.updates) / seconds }
}

class Bot {
  goals = 0
  shownSequence = 0
  readonly #onLatency: (latencyMs: number) => void
  /** The times of the inputs after `shownSequence`. */
  readonly #sentMs: number[] = []
  #tick = 0
  #updates = 0
  #timer: NodeJS.Timeout | undefined

  constructor(onLatency: (latencyMs: number) => void) {
    this.#onLatency = onLatency
  }

  get screen(): Screen {
    return { tick: this.#tick, updates: this.#updates, atMs: performance.now() }
  }

  play(setInput: (input: Input) => void): void {
    this.#sentMs.push(performance.now())
    const sequence = this.shownSequence + this.#sentMs.length
    setInput({ dx: randomSpeed(), dy: randomSpeed(), sequence, goals: this.goals })
    this.#timer = setTimeout(() => this.play(setInput), ((0.5 + Math.random()) * 1_000) / INPUTS_PER_SECOND)
  }

  /** An input that a later one has overtaken counts as shown with that one. */
  onScreen(tick: number, sequence: number): void {
    this.#tick = tick
    this.#updates++
    for (; this.shownSequence < sequence; this.shownSequence++)
      this.#onLatency(performance.now() - this.#sentMs.shift()!)
  }

  stop(): void {
    clearTimeout(this.#timer)
  }
}

/** It is never 0, so both coordinates change in every tick. */
function randomSpeed(): number {
  return (1 + Math.floor(5 * Math.random())) * (Math.random() < 0.5 ? -1 : 1)
}
