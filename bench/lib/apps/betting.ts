// The same betting logic, implemented as an entity and as stateless functions. A card table takes 1 KiB when stored.
import { entity, type Immutable, RejectedError } from '../../../src/app/index.js'
import { ConditionFailedError, type Holdfast } from '../../../src/client/index.js'

interface State {
  seats: { player: string; avatar: string; chips: number; hand: string[]; isIn: boolean }[]
  pot: number
  turn: number
  history?: { number: number; winner: string; pot: number; board: string[] }[]
}

export function newTable(id: string): State {
  const seats = Array.from({ length: 6 }, (_, seat) => {
    const player = `${id}-${seat}`.padEnd(24, '-')
    const avatar = `https://example.com/avatars/${player}`.padEnd(96, '0')
    return { player, avatar, chips: 1_000_000_000, hand: ['As', 'Td', '7c'], isIn: true }
  })
  return { seats, pot: 0, turn: 0 }
}

/** A table that also keeps its past hands, and so takes 50 KB when stored. */
export function newLargeTable(id: string): State {
  const table = newTable(id)
  const history = Array.from({ length: 685 }, (_, number) => ({
    number,
    winner: table.seats[number % table.seats.length]!.player,
    pot: 300 + 10 * number,
    board: ['Kh', '9s', '4d', 'Jc', '2h'],
  }))
  return { ...table, history }
}

function checkBet({ seats, turn }: Immutable<State>, amount: number): void {
  if (!(amount > 0 && amount <= seats[turn]!.chips)) throw new RejectedError('BAD_AMOUNT')
}

function applyBet(state: State, { amount }: { amount: number }): void {
  state.seats[state.turn]!.chips -= amount
  state.pot += amount
  state.turn = (state.turn + 1) % state.seats.length
}

function defineTable(name: string, initialState: (id: string) => State) {
  return entity(
    name,
    { initialState, events: { bet: applyBet } },
    {
      commands: {
        bet(ctx, amount: number) {
          checkBet(ctx.state, amount)
          ctx.emit('bet', { amount })
          return { pot: ctx.state.pot }
        },
      },
      views: { round: ({ pot, turn }) => ({ pot, turn }) },
    },
  )
}

export const Table = defineTable('table', newTable)
export const LargeTable = defineTable('large-table', newLargeTable)

/**
 * Places a bet by read-modify-write. Returns false if another writer changed the table first; the caller must then
 * retry.
 */
export async function tryBetStatelessly(db: Holdfast, id: string, amount: number): Promise<boolean> {
  const entry = await db.getEntry<State>(['table', id])
  const state = entry?.value ?? newTable(id)
  checkBet(state, amount)
  applyBet(state, { amount })
  try {
    await db.put(['table', id], state, { ifVersion: entry?.version ?? 0 })
    return true
  } catch (error) {
    if (error instanceof ConditionFailedError) return false
    throw error
  }
}

export async function queryStatelessly(db: Holdfast, id: string): Promise<{ pot: number; turn: number }> {
  const { pot, turn } = (await db.get<State>(['table', id])) ?? newTable(id)
  return { pot, turn }
}
