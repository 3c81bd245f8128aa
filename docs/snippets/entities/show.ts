import { entity, RejectedError } from 'holdfast/app'

/** Holds each seat for ten minutes, with one timer per seat. */
export const Show = entity(
  'show',
  {
    initialState: () => ({ held: new Set<string>() }),
    events: {
      held(state, seat: string) {
        state.held.add(seat)
      },
      released(state, seat: string) {
        state.held.delete(seat)
      },
    },
  },
  {
    commands: {
      hold(ctx, seat: string) {
        if (ctx.state.held.has(seat)) throw new RejectedError('SEAT_TAKEN')
        ctx.emit('held', seat)
        ctx.setTimer(`release:${seat}`, '10m')
      },
    },
    timers: { release: (ctx, seat) => ctx.emit('released', seat) },
  },
)
