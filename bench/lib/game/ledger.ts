import { Table, type TableState } from '../../../examples/cards/table.js'
import { FIRST_CHIPS, Wallet } from '../../../examples/cards/wallet.js'
import type { Change } from '../../../src/client/index.js'
import { definitionsIn } from '../../../src/app/entity/definition.js'
import type { Commit, ShardKey } from '../../../src/app/entity/rows.js'

type State = TableState | { chips: number }

const definitions = definitionsIn([Table, Wallet])

/** Follows all changes of a game from its start, and counts the chips after every write. */
export class Ledger {
  readonly chips = { issued: 0, held: 0, messages: 0 }
  looks = 0
  /** Looks that found chips in messages. */
  inTransit = 0
  /** The first one only: all later looks would repeat it. */
  violation: string | null = null
  readonly #states = new Map<string, State>()
  readonly #messages = new Map<string, number>()

  /** Takes whole writes. */
  take(changes: readonly Change[]): void {
    const commits = changes.flatMap((change) => {
      const [[, , kind], id, minusN, ...rest] = change.key as [['$app', ...ShardKey], unknown, number?, ...unknown[]]
      const isCommit = definitions.has(kind) && typeof id === 'string' && minusN !== undefined && rest.length === 0
      return isCommit && !change.deleted ? [{ ...change, kind, id, n: -minusN }] : []
    })
    commits.sort((a, b) => a.version - b.version || a.n - b.n)
    for (const [at, { kind, id, value, version }] of commits.entries()) {
      this.#fold(kind, id, value as Commit)
      this.#carry(value as Commit)
      if (commits[at + 1]?.version !== version) this.#look(version)
    }
  }

  #fold(kind: string, id: string, { events = [] }: Commit): void {
    const definition = definitions.get(kind)!
    const known = this.#states.get(`${kind}/${id}`)
    if (known !== undefined) this.chips.held -= chipsIn(known)
    else if (kind === 'wallet') this.chips.issued += FIRST_CHIPS
    const state = known ?? (definition.initialState(id) as State)
    for (const [name, data] of events) definition.events.get(name)!(state, data)
    this.#states.set(`${kind}/${id}`, state)
    this.chips.held += chipsIn(state)
  }

  /** A message holds its chips until its receiver accepts it, or its sender strikes it out. */
  #carry({ sends = [], call, outcome = {}, settled }: Commit): void {
    for (const { id, args } of sends.filter(({ type }) => definitions.has(type))) {
      this.#messages.set(id, args.at(-1) as number)
      this.chips.messages += args.at(-1) as number
    }
    const arrived = 'rejected' in outcome || 'failed' in outcome ? undefined : (call?.id ?? settled)
    if (arrived === undefined) return
    this.chips.messages -= this.#messages.get(arrived) ?? 0
    this.#messages.delete(arrived)
  }

  #look(version: number): void {
    const { issued, held, messages } = this.chips
    this.looks++
    if (messages > 0) this.inTransit++
    if (held + messages === issued) return
    this.violation ??= `the chips don't add up at version ${version}: ${JSON.stringify(this.chips)}`
  }
}

function chipsIn(state: State): number {
  return 'chips' in state ? state.chips : state.seats.reduce((sum, { chips }) => sum + chips, state.pot)
}
