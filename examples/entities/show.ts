import { entity, RejectedError } from 'holdfast/app'

const HOLD_MS = 10 * 60_000

/** Holds each seat for ten minutes. One timer serves all holds, which are ordered by their deadlines. */
export const Show = entity(
  'show',
  {
    initialState: () => ({ holds: [] as { seat: string; untilMs: number }[] }),
    events: {
      held(state, hold: { seat: string; untilMs: number }) {
        state.holds.push(hold)
      },
      released(state, seat: string) {
        state.holds = state.holds.filter((hold) => hold.seat !== seat)
      },
    },
  },
  {
    commands: {
      hold(ctx, seat: string) {
        if (ctx.state.holds.some((hold) => hold.seat === seat)) throw new RejectedError('SEAT_TAKEN')
        if (ctx.state.holds.length === 0) ctx.setTimer('expire', HOLD_MS)
        ctx.emit('held', { seat, untilMs: ctx.nowMs + HOLD_MS })
      },
    },
    timers: {
      expire(ctx) {
        const expired = ctx.state.holds.filter((hold) => hold.untilMs <= ctx.nowMs)
        for (const { seat } of expired) ctx.emit('released', seat)
        const [next] = ctx.state.holds
        if (next !== undefined) ctx.setTimer('expire', next.untilMs - ctx.nowMs)
      },
    },
  },
)
