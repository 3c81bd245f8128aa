import type { Holdfast } from '../../../src/client/index.js'
import type { Commit } from '../../../src/app/entity/rows.js'

interface Bet {
  readonly player: string
  readonly amount: number
  readonly round: number
  readonly pot: number
}

/** Compares what players were told with the stored logs of the tables, without the code of the game or of a host. */
export class Referee {
  readonly #acknowledged: string[] = []

  get bets(): number {
    return this.#acknowledged.length
  }

  acknowledge(table: string, bet: Bet): void {
    this.#acknowledged.push(textOf(table, bet))
  }

  /** For when all calls have been answered. */
  async violations(db: Holdfast): Promise<string[]> {
    const tables = new Map<string, Replay>()
    const span = { start: [['$app', 'cards', 'table', 0]], end: [['$app', 'cards', 'table', 65_536]] }
    for await (const { key, value } of db.scan({ ...span, reverse: true })) {
      const [, id, ...rest] = key as unknown[]
      if (typeof id !== 'string' || rest.length !== 1) continue
      if (!tables.has(id)) tables.set(id, new Replay(id))
      const { events = [], call } = value as Commit
      for (const [name, data] of events) tables.get(id)!.take(name, data as EventData, call?.caller)
    }
    const stored = new Set([...tables.values()].flatMap(({ bets }) => bets))
    const missing = this.#acknowledged.filter((bet) => !stored.delete(bet))
    return [
      ...[...tables.values()].flatMap(({ outOfTurn }) => outOfTurn),
      ...missing.map((bet) => `acknowledged, but not stored: ${bet}`),
      ...[...stored].map((bet) => `stored, but never acknowledged: ${bet}`),
    ]
  }
}

/** Each event has some of these. */
interface EventData {
  readonly player: string
  readonly amount: number
  readonly ante: number
  readonly shown: string | null
}

class Replay {
  readonly bets: string[] = []
  readonly outOfTurn: string[] = []
  readonly #table: string
  #seated: string[] = []
  /** Who has cards, beginning with the one in turn. */
  #queue: string[] = []
  #round = 0
  #pot = 0

  constructor(table: string) {
    this.#table = table
  }

  /** `caller` is undefined for a timer. */
  take(event: string, { player, amount, ante, shown }: EventData, caller: string | null = player): void {
    if (event === 'sat') this.#seated.push(player)
    if (event === 'left') this.#seated = this.#seated.filter((other) => other !== player)
    if (event === 'dealt') {
      const first = this.#round++ % this.#seated.length
      this.#queue = [...this.#seated.slice(first), ...this.#seated.slice(0, first)]
      this.#pot = ante * this.#seated.length
    }
    if ((event === 'bet' || event === 'folded') && (this.#queue.shift() !== player || caller !== player)) {
      this.outOfTurn.push(`out of turn: ${caller} ${event} in round ${this.#round} at ${this.#table}`)
    }
    if (event === 'bet') {
      this.#queue.push(player)
      this.#pot += amount
      this.bets.push(textOf(this.#table, { player, amount, round: this.#round, pot: this.#pot }))
    }
    if (event === 'won') this.#queue = []
    // The price of a show was no call of `bet`.
    if (event === 'won' && shown !== null) this.bets.pop()
  }
}

function textOf(table: string, { player, amount, round, pot }: Bet): string {
  return `${amount} of ${player} at ${table}, round ${round}, pot ${pot}`
}
