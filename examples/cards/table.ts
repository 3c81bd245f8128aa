import { type EntityContext, entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'
import { kindOf, shuffled, strengthOf } from './cards.js'
import { Wallet } from './wallet.js'

export const SEATS = 6
export const ANTE = 5
export const TURN_MS = 20_000
export const BREAK_MS = 3_000
/** A player who is alone has no turn to miss, so without this limit a closed page would keep its seat. */
const ALONE_TIMEOUT = '10m'

export interface TableState {
  /** A player without a hand has folded, or waits for the next round. */
  seats: { player: string; chips: number; hand: string[] | null }[]
  /** The number of seats that are taken. It is null for an empty table, which leaves that out of the index. */
  players: number | null
  round: number
  pot: number
  /** The last bet. The next bet must be between this and twice as much. */
  stake: number
  /** Null between rounds. */
  turn: { player: string; untilMs: number } | null
  /** The result of the last round. `shown` is the kind of the winning hand, unless all others folded. */
  result: { player: string; chips: number; shown: string | null } | null
}

const seatOf = (s: TableState, player: string) => s.seats.find((seat) => seat.player === player)!

const events = {
  sat(s: TableState, e: { player: string; chips: number }) {
    s.seats.push({ ...e, hand: null })
    s.players = s.seats.length
  },
  left(s: TableState, e: { player: string }) {
    s.seats = s.seats.filter(({ player }) => player !== e.player)
    s.players = s.seats.length || null
  },
  dealt(s: TableState, e: { hands: string[][]; ante: number }) {
    s.seats = s.seats.map(({ player, chips }, at) => ({ player, chips: chips - e.ante, hand: e.hands[at]! }))
    Object.assign(s, { round: s.round + 1, pot: e.ante * s.seats.length, stake: e.ante, result: null })
  },
  asked(s: TableState, e: { player: string; untilMs: number }) {
    s.turn = e
  },
  bet(s: TableState, e: { player: string; amount: number }) {
    seatOf(s, e.player).chips -= e.amount
    s.pot += e.amount
    s.stake = e.amount
  },
  folded(s: TableState, e: { player: string }) {
    seatOf(s, e.player).hand = null
  },
  won(s: TableState, e: { player: string; shown: string | null }) {
    seatOf(s, e.player).chips += s.pot
    Object.assign(s, { result: { ...e, chips: s.pot }, pot: 0, turn: null })
  },
}

/** Three-card brag: in turn each player bets or folds, until one is left, or one of the last two pays for a show. */
export const Table = entity(
  'table',
  {
    retention: '1d', // Nobody needs yesterday's hands.
    initialState: (): TableState => ({
      seats: [],
      players: null,
      round: 0,
      pot: 0,
      stake: 0,
      turn: null,
      result: null,
    }),
    events,
    indexes: { occupied: { on: ['players'] } },
    // Enough for a few hosts. With fewer shards, more moves share a write and failover is faster.
    shards: 32,
  },
  {
    // Every id is a table, which is empty until somebody sits down.
    createdBy: 'any',
    schemas: { bet: [z.int()] },
    commands: {
      sit(ctx, player: string, chips: number) {
        const { seats } = ctx.state
        if (ctx.caller !== `wallet/${player}`) throw new RejectedError('WALLETS_ONLY')
        if (seats.length === SEATS || seats.some((seat) => seat.player === player)) throw new RejectedError('NO_SEAT')
        ctx.emit('sat', { player, chips })
        if (ctx.state.seats.length === 1) ctx.setTimer('alone', ALONE_TIMEOUT)
        if (ctx.state.seats.length === 2) {
          ctx.cancelTimer('alone')
          ctx.setTimer('deal', BREAK_MS)
        }
      },
      bet(ctx, amount: number) {
        pay(ctx, amount)
        passOn(ctx)
        // The reply is sent once the bet is durable on a majority of nodes.
        return { round: ctx.state.round, pot: ctx.state.pot }
      },
      fold(ctx) {
        ctx.emit('folded', { player: seatInTurn(ctx).player })
        passOn(ctx)
      },
      show(ctx) {
        const own = seatInTurn(ctx)
        const [other, third] = rivals(ctx)
        if (third !== undefined) throw new RejectedError('MORE_THAN_TWO')
        pay(ctx, ctx.state.stake)
        const winner = strengthOf(own.hand!) > strengthOf(other!.hand!) ? own : other!
        endRound(ctx, winner.player, kindOf(winner.hand!))
      },
      leave(ctx) {
        const seat = ctx.state.seats.find(({ player }) => player === ctx.caller)
        if (seat === undefined) throw new RejectedError('NOT_SEATED')
        if (seat.hand !== null && ctx.state.turn !== null) throw new RejectedError('FOLD_FIRST')
        cashOut(ctx, seat)
      },
    },
    timers: {
      alone(ctx) {
        const [seat] = ctx.state.seats
        if (seat !== undefined) cashOut(ctx, seat)
      },
      deal(ctx) {
        for (const seat of ctx.state.seats.filter(({ chips }) => chips < ANTE)) cashOut(ctx, seat)
        const { seats, round } = ctx.state
        if (seats.length === 1) ctx.setTimer('alone', ALONE_TIMEOUT)
        if (seats.length < 2) return
        // Randomness is fine here: this runs once, and only its events are replayed.
        const deck = shuffled()
        ctx.emit('dealt', { hands: seats.map(() => deck.splice(0, 3)), ante: ANTE })
        ask(ctx, seats[round % seats.length]!.player)
      },
      turn(ctx) {
        const seat = ctx.state.seats.find(({ player }) => player === ctx.state.turn?.player)!
        ctx.emit('folded', { player: seat.player })
        passOn(ctx)
        cashOut(ctx, seat)
      },
    },
    views: {
      /** The cards of others lie face down until a show. A spectator is a caller without a seat. */
      seat: {
        perCaller({ state: s, caller }) {
          const isOpen = (player: string) => player === caller || Boolean(s.result?.shown)
          const seats = s.seats.map((seat) =>
            isOpen(seat.player) ? seat : { ...seat, hand: seat.hand && ['', '', ''] },
          )
          return { ...s, seats }
        },
      },
    },
  },
)

type TableContext = EntityContext<TableState, typeof events>

function seatInTurn({ state, caller }: TableContext) {
  if (state.turn?.player !== caller) throw new RejectedError('NOT_YOUR_TURN')
  return state.seats.find(({ player }) => player === caller)!
}

/** The others who still have cards, in the order of play. */
function rivals({ state: { seats, turn } }: TableContext) {
  const at = seats.findIndex(({ player }) => player === turn?.player)
  return [...seats.slice(at + 1), ...seats.slice(0, at)].filter(({ hand }) => hand !== null)
}

function pay(ctx: TableContext, amount: number): void {
  const { player, chips } = seatInTurn(ctx)
  const [min, max] = [ctx.state.stake, Math.min(chips, 2 * ctx.state.stake)]
  if (amount < min || amount > max) throw new RejectedError('BAD_AMOUNT', { min, max })
  ctx.emit('bet', { player, amount })
}

function passOn(ctx: TableContext): void {
  const { player } = rivals(ctx)[0]!
  if (ctx.state.seats.filter(({ hand }) => hand !== null).length > 1) ask(ctx, player)
  else endRound(ctx, player, null)
}

function ask(ctx: TableContext, player: string): void {
  ctx.emit('asked', { player, untilMs: ctx.nowMs + TURN_MS })
  ctx.setTimer('turn', TURN_MS)
}

function endRound(ctx: TableContext, player: string, shown: string | null): void {
  ctx.emit('won', { player, shown })
  ctx.cancelTimer('turn')
  ctx.setTimer('deal', BREAK_MS)
}

function cashOut(ctx: TableContext, { player, chips }: { player: string; chips: number }): void {
  ctx.emit('left', { player })
  ctx.send(Wallet, player).credit(chips)
}
