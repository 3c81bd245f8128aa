import { entity, Refused } from 'holdfast/app'

export const Counter = entity(
  'counter',
  {
    initial: () => ({ count: 0 }),
    events: {
      added(state, by: number) {
        state.count += by
      },
    },
  },
  {
    commands: {
      add(t, by: number) {
        if (!Number.isInteger(by) || by < 1) throw new Refused('NOT_POSITIVE')
        t.emit('added', by)
        return t.state.count
      },
    },
    views: { count: (state) => state.count },
  },
)
