import { entity, Refused, type Turn } from 'holdfast/app'
import { kindOf, shuffled, strengthOf } from './cards.js'
import { Lobby } from './lobby.js'
import { Wallet } from './wallet.js'

export const SEATS = 6
export const ANTE = 5
export const TURN_MS = 20_000
export const BREAK_MS = 3_000

export interface TableState {
  /** A player without a hand has folded, or waits for the next round. */
  seats: { player: string; chips: number; hand: string[] | null }[]
  round: number
  pot: number
  /** The last bet. The next one is once to twice as much. */
  stake: number
  /** Null between rounds. */
  turn: { player: string; untilMs: number } | null
  /** Of the round that has just ended. `shown`: the kind of the winning hand, unless all others folded. */
  result: { player: string; chips: number; shown: string | null } | null
}

const seatOf = (s: TableState, player: string) => s.seats.find((seat) => seat.player === player)!

const events = {
  sat(s: TableState, e: { player: string; chips: number }) {
    s.seats.push({ ...e, hand: null })
  },
  left(s: TableState, e: { player: string }) {
    s.seats = s.seats.filter(({ player }) => player !== e.player)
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
    initial: (): TableState => ({ seats: [], round: 0, pot: 0, stake: 0, turn: null, result: null }),
    events,
    // Enough for a few hosts. The fewer groups, the more moves share a commit, and the sooner a host is replaced.
    groups: 32,
  },
  {
    commands: {
      sit(t, player: string, chips: number) {
        const { seats } = t.state
        if (t.caller !== `wallet/${player}`) throw new Refused('WALLETS_ONLY')
        if (seats.length === SEATS || seats.some((seat) => seat.player === player)) throw new Refused('NO_SEAT')
        t.emit('sat', { player, chips })
        t.send(Lobby, 'main').report(t.id, t.state.seats.length)
        if (t.state.seats.length === 2) t.timer('deal', BREAK_MS)
      },
      bet(t, amount: number) {
        pay(t, amount)
        passOn(t)
        // The reply leaves once the bet is on the disks of a majority.
        return { round: t.state.round, pot: t.state.pot }
      },
      fold(t) {
        t.emit('folded', { player: seatInTurn(t).player })
        passOn(t)
      },
      show(t) {
        const own = seatInTurn(t)
        const [other, third] = rivals(t)
        if (third !== undefined) throw new Refused('MORE_THAN_TWO')
        pay(t, t.state.stake)
        const winner = strengthOf(own.hand!) > strengthOf(other!.hand!) ? own : other!
        endRound(t, winner.player, kindOf(winner.hand!))
      },
      leave(t) {
        const seat = t.state.seats.find(({ player }) => player === t.caller)
        if (seat === undefined) throw new Refused('NOT_SEATED')
        if (seat.hand !== null && t.state.turn !== null) throw new Refused('FOLD_FIRST')
        cashOut(t, seat)
      },
    },
    timers: {
      deal(t) {
        for (const seat of t.state.seats.filter(({ chips }) => chips < ANTE)) cashOut(t, seat)
        const { seats, round } = t.state
        if (seats.length < 2) return
        // Randomness is fine here: this runs once, and only its events are replayed.
        const deck = shuffled()
        t.emit('dealt', { hands: seats.map(() => deck.splice(0, 3)), ante: ANTE })
        ask(t, seats[round % seats.length]!.player)
      },
      turn(t) {
        const seat = t.state.seats.find(({ player }) => player === t.state.turn?.player)!
        t.emit('folded', { player: seat.player })
        passOn(t)
        cashOut(t, seat)
      },
    },
    views: {
      /** The cards of others lie face down until a show. A spectator is a viewer without a seat. */
      seat(s, viewer: string | null) {
        const isOpen = (player: string) => player === viewer || Boolean(s.result?.shown)
        const seats = s.seats.map((seat) => (isOpen(seat.player) ? seat : { ...seat, hand: seat.hand && ['', '', ''] }))
        return { ...s, seats }
      },
    },
  },
)

type TableTurn = Turn<TableState, typeof events>

function seatInTurn({ state, caller }: TableTurn) {
  if (state.turn?.player !== caller) throw new Refused('NOT_YOUR_TURN')
  return state.seats.find(({ player }) => player === caller)!
}

/** The others who still have cards, in the order of play. */
function rivals({ state: { seats, turn } }: TableTurn) {
  const at = seats.findIndex(({ player }) => player === turn?.player)
  return [...seats.slice(at + 1), ...seats.slice(0, at)].filter(({ hand }) => hand !== null)
}

function pay(t: TableTurn, amount: number): void {
  const { player, chips } = seatInTurn(t)
  const [min, max] = [t.state.stake, Math.min(chips, 2 * t.state.stake)]
  // Types don't bind a browser.
  if (!Number.isInteger(amount) || amount < min || amount > max) throw new Refused('BAD_AMOUNT', { min, max })
  t.emit('bet', { player, amount })
}

function passOn(t: TableTurn): void {
  const { player } = rivals(t)[0]!
  if (t.state.seats.filter(({ hand }) => hand !== null).length > 1) ask(t, player)
  else endRound(t, player, null)
}

function ask(t: TableTurn, player: string): void {
  t.emit('asked', { player, untilMs: t.nowMs + TURN_MS })
  t.timer('turn', TURN_MS)
}

function endRound(t: TableTurn, player: string, shown: string | null): void {
  t.emit('won', { player, shown })
  t.timer('turn', null)
  t.timer('deal', BREAK_MS)
}

function cashOut(t: TableTurn, { player, chips }: { player: string; chips: number }): void {
  t.emit('left', { player })
  t.send(Wallet, player).credit(chips)
  t.send(Lobby, 'main').report(t.id, t.state.seats.length)
}
