import { Table, type TableState } from '../../../examples/cards/table.js'
import { FIRST_CHIPS, Wallet } from '../../../examples/cards/wallet.js'
import { definitionsIn } from '../../../src/app/model/entity/definition.js'
import type { StoredCommit } from '../../../src/app/model/entity/log/commit.js'
import type { Change } from '../../../src/client/index.js'

type State = TableState | { chips: number }

const definitions = definitionsIn([Table, Wallet])

/**
 * Replays the changes of a game from its start. After every write it checks that each issued chip is in a wallet, on a
 * table or in a message.
 */
export class Ledger {
  readonly chips = { issued: 0, held: 0, messages: 0 }
  checks = 0
  /** The number of checks that found chips in undelivered messages. */
  inTransit = 0
  /** The first violation. Later checks would only repeat it. */
  violation: string | null = null
  readonly #states = new Map<string, State>()
  readonly #messages = new Map<string, number>()

  /** Applies changes. All changes of one atomic write must be passed in the same call. */
  apply(changes: readonly Change[]): void {
    const commits = changes.flatMap((change) => {
      const [[, , entityType], id, negatedRevision, ...rest] = change.key as [
        [tag: '$app', app: string, type: string],
        unknown,
        number?,
        ...unknown[],
      ]
      const isCommit =
        definitions.has(entityType) && typeof id === 'string' && negatedRevision !== undefined && rest.length === 0
      return isCommit && !change.deleted ? [{ ...change, entityType, id, revision: -negatedRevision }] : []
    })
    commits.sort((a, b) => a.version - b.version || a.revision - b.revision)
    for (const [index, { entityType, id, value, version }] of commits.entries()) {
      this.#applyEvents(entityType, id, value as StoredCommit)
      this.#trackMessages(value as StoredCommit)
      if (commits[index + 1]?.version !== version) this.#checkTotal(version)
    }
  }

  #applyEvents(entityType: string, id: string, { events = [] }: StoredCommit): void {
    const definition = definitions.get(entityType)!
    const previous = this.#states.get(`${entityType}/${id}`)
    if (previous !== undefined) this.chips.held -= chipsIn(previous)
    else if (entityType === 'wallet') this.chips.issued += FIRST_CHIPS
    const state = previous ?? (definition.initialState(id) as State)
    for (const [name, data] of events) definition.events.get(name)!(state, data)
    this.#states.set(`${entityType}/${id}`, state)
    this.chips.held += chipsIn(state)
  }

  /**
   * Tracks chips in transit. A message holds its chips until the receiver accepts it or the sender records it as
   * settled.
   */
  #trackMessages({ sends = [], call, outcome = {}, settled }: StoredCommit): void {
    for (const { id, args } of sends.filter(({ type }) => definitions.has(type))) {
      this.#messages.set(id, args.at(-1) as number)
      this.chips.messages += args.at(-1) as number
    }
    const deliveredId = 'rejected' in outcome || 'failed' in outcome ? undefined : (call?.id ?? settled)
    if (deliveredId === undefined) return
    this.chips.messages -= this.#messages.get(deliveredId) ?? 0
    this.#messages.delete(deliveredId)
  }

  #checkTotal(version: number): void {
    const { issued, held, messages } = this.chips
    this.checks++
    if (messages > 0) this.inTransit++
    if (held + messages === issued) return
    this.violation ??= `the chips don't add up at version ${version}: ${JSON.stringify(this.chips)}`
  }
}

function chipsIn(state: State): number {
  return 'chips' in state ? state.chips : state.seats.reduce((sum, { chips }) => sum + chips, state.pot)
}
