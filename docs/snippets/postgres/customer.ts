import { entity } from 'holdfast/app'

export const Customer = entity(
  'customer',
  {
    initialState: () => ({ name: '', cents: 0 }),
    events: {
      renamed(state, name: string) {
        state.name = name
      },
      paid(state, cents: number) {
        state.cents += cents
      },
    },
    shards: 4,
  },
  {
    commands: {
      rename: (ctx, name: string) => ctx.emit('renamed', name),
      pay: (ctx, cents: number) => ctx.emit('paid', cents),
    },
    views: { details: (state) => state },
  },
)
