import { entity } from 'holdfast/app'

export const Counter = entity(
  'counter',
  {
    shape: 2,
    from: { 1: (old: { count: number }) => ({ count: old.count, record: old.count }) },
    initial: () => ({ count: 0, record: 0 }),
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
      add(t, by: number) {
        t.emit('added', by)
        t.timer('idle', 60_000) // Each call pushes it back.
        return t.state.count
      },
    },
    timers: { idle: (t) => t.emit('expired') },
    views: { count: (state) => state.count },
  },
)
