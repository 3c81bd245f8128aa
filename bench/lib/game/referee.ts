import type { StoredCommit } from '../../../src/app/model/entity/log/commit.js'
import type { Holdfast } from '../../../src/client/index.js'

interface Bet {
  readonly player: string
  readonly amount: number
  readonly round: number
  readonly pot: number
}

/**
 * Checks the stored event logs of the tables against the bets that were acknowledged to players. It shares no code with
 * the game or the host, so that their bugs cannot hide from it.
 */
export class Referee {
  readonly #acknowledged: string[] = []

  get bets(): number {
    return this.#acknowledged.length
  }

  acknowledge(table: string, bet: Bet): void {
    this.#acknowledged.push(formatBet(table, bet))
  }

  /** Finds lost bets, unacknowledged bets and moves out of turn. Call it only when no commands are in flight. */
  async violations(db: Holdfast): Promise<string[]> {
    const tables = new Map<string, TableReplay>()
    const span = { start: [['$app', 'cards', 'table', 0]], end: [['$app', 'cards', 'table', 65_536]] }
    for await (const { key, value } of db.scan({ ...span, reverse: true })) {
      const [, id, ...rest] = key as unknown[]
      if (typeof id !== 'string' || rest.length !== 1) continue
      if (!tables.has(id)) tables.set(id, new TableReplay(id))
      const { events = [], call } = value as StoredCommit
      for (const [name, data] of events) tables.get(id)!.apply(name, data as EventData, call?.caller)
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

/** The fields of all event types together. Each event has only some of them. */
interface EventData {
  readonly player: string
  readonly amount: number
  readonly ante: number
  readonly shown: string | null
}

/** Replays the events of one table, collecting its bets and any moves made out of turn. */
class TableReplay {
  readonly bets: string[] = []
  readonly outOfTurn: string[] = []
  readonly #table: string
  #seated: string[] = []
  /** The players still in the round, starting with the one whose turn it is. */
  #queue: string[] = []
  #round = 0
  #pot = 0

  constructor(table: string) {
    this.#table = table
  }

  /** Applies one event. An event caused by a timer has no caller, and counts as the player's own move. */
  apply(event: string, { player, amount, ante, shown }: EventData, caller: string | null = player): void {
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
      this.bets.push(formatBet(this.#table, { player, amount, round: this.#round, pot: this.#pot }))
    }
    if (event === 'won') this.#queue = []
    // Paying for a showdown emits a `bet` event, but is not a `bet` command, so it has no acknowledgement.
    if (event === 'won' && shown !== null) this.bets.pop()
  }
}

function formatBet(table: string, { player, amount, round, pot }: Bet): string {
  return `bet of ${amount} by ${player} at ${table}, round ${round}, pot ${pot}`
}
