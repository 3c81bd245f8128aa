import { entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'

export const Counter = entity(
  'counter',
  {
    initialState: () => ({ count: 0 }),
    events: {
      added(state, by: number) {
        state.count += by
      },
    },
  },
  {
    schemas: { add: [z.int()] },
    commands: {
      add(ctx, by: number) {
        if (by < 1) throw new RejectedError('NOT_POSITIVE')
        ctx.emit('added', by)
        return ctx.state.count
      },
    },
    views: { count: (state) => state.count },
  },
)
