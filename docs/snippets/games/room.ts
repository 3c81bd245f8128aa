import { randomInt } from 'node:crypto'
import { cloneValue, type EntityContext, entity, type Immutable, RejectedError } from 'holdfast/app'
import { z } from 'zod'

const SEATS = 4

export interface RoomState {
  seats: { player: string; hand: number[] }[]
  deck: number[]
}

const events = {
  joined(state: RoomState, player: string) {
    state.seats.push({ player, hand: [] })
  },
  left(state: RoomState, player: string) {
    state.seats = state.seats.filter((seat) => seat.player !== player)
  },
  dealt(state: RoomState, deck: number[]) {
    state.deck = [...deck]
    for (const seat of state.seats) seat.hand = state.deck.splice(0, 5)
  },
}

type RoomContext = EntityContext<RoomState, typeof events>

function seatOf(state: Immutable<RoomState>, player: string | null) {
  return state.seats.find((seat) => seat.player === player)
}

function requireSeat(ctx: RoomContext): void {
  if (!seatOf(ctx.state, ctx.caller)) throw new RejectedError('NOT_SEATED')
}

function takeSeat(ctx: RoomContext, player: string): void {
  if (seatOf(ctx.state, player)) return
  if (ctx.state.seats.length === SEATS) throw new RejectedError('ROOM_FULL')
  ctx.emit('joined', player)
  // If the page closes before its first watch, onDisconnect never runs.
  if (!ctx.present.has(player)) ctx.setTimer(`forfeit:${player}`, '1m')
}

function shuffledDeck(): number[] {
  const deck: number[] = []
  for (let card = 0; card < 52; card++) deck.splice(randomInt(card + 1), 0, card)
  return deck
}

/** Returns the room as it would be after a player has left. */
export function previewLeaving(state: Immutable<RoomState>, player: string): RoomState {
  const copy = cloneValue(state) as RoomState
  events.left(copy, player)
  return copy
}

const Mood = z.object({ isTyping: z.boolean(), emote: z.enum(['wave', 'laugh']).nullable() })
type Mood = z.infer<typeof Mood>

export const Room = entity(
  'room',
  { initialState: (): RoomState => ({ seats: [], deck: [] }), events },
  {
    createdBy: ['create', 'openFor'],
    commands: {
      create(ctx) {
        if (!/^[A-Z]{6}$/.test(ctx.id)) throw new RejectedError('INVALID_CODE')
        if (ctx.exists) throw new RejectedError('CODE_TAKEN')
        takeSeat(ctx, ctx.caller!)
      },
      join: (ctx) => takeSeat(ctx, ctx.caller!),
      openFor(ctx, players: string[]) {
        for (const player of players) takeSeat(ctx, player)
      },
      deal(ctx) {
        requireSeat(ctx)
        if (ctx.state.deck.length > 0) throw new RejectedError('ALREADY_DEALT')
        ctx.emit('dealt', shuffledDeck())
      },
    },
    presence: {
      onConnect: (ctx, player) => ctx.cancelTimer(`forfeit:${player}`),
      onDisconnect(ctx, player) {
        if (seatOf(ctx.state, player)) ctx.setTimer(`forfeit:${player}`, '1m')
      },
    },
    timers: {
      forfeit(ctx, player) {
        ctx.emit('left', player)
        if (ctx.state.seats.length === 0) ctx.delete()
      },
    },
    views: {
      players: (state) => state.seats.map((seat) => seat.player),
      hand: { perCaller: ({ state, caller }) => seatOf(state, caller)?.hand ?? [] },
    },
    live: {
      interval: '200ms',
      input: Mood,
      initialState: () => ({ moods: new Map<string, Mood>() }),
      tick(ctx, live) {
        live.moods = new Map([...ctx.inputs].filter(([player]) => seatOf(ctx.state, player)))
      },
      views: { moods: (live) => live.moods },
    },
  },
)
