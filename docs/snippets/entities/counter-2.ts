import { entity } from 'holdfast/app'

export const Counter = entity(
  'counter',
  {
    version: 2,
    migrations: { 1: (old: { count: number }) => ({ count: old.count, record: old.count }) },
    initialState: () => ({ count: 0, record: 0 }),
    events: {
      added(state, by: number) {
        state.count += by
        state.record = Math.max(state.record, state.count)
      },
      expired(state) {
        state.count = 0
      },
    },
  },
  {
    commands: {
      add(ctx, by: number) {
        ctx.emit('added', by)
        ctx.setTimer('idle', '1m') // Each call restarts the timer.
        return ctx.state.count
      },
    },
    timers: { idle: (ctx) => ctx.emit('expired') },
    views: { count: (state) => state.count },
  },
)
