// Notes with an index, and a list of each user's own.
import { entity, exposeList } from 'holdfast/app'
import { httpOptions as gameOptions } from './realtime.js'

export const PAGE_ROWS = 20

export const Note = entity(
  'note',
  {
    initialState: () => ({ author: '', createdAt: 0, title: '', visits: 0 }),
    events: {
      edited: (state, fields: { author?: string; createdAt?: number; title: string }) => Object.assign(state, fields),
      visited: (state) => state.visits++,
    },
    indexes: { byAuthor: { on: ['author', 'createdAt'], include: ['title'] } },
  },
  {
    createdBy: ['write'],
    commands: {
      write: (ctx, author: string, title: string) => ctx.emit('edited', { author, createdAt: ctx.nowMs, title }),
      rename: (ctx, title: string) => ctx.emit('edited', { title }),
      visit: (ctx) => ctx.emit('visited'),
    },
  },
)

export const httpOptions = {
  ...gameOptions,
  expose: [
    exposeList(Note, 'byAuthor', {
      name: 'mine',
      prefix: ({ caller }) => [caller],
      limit: PAGE_ROWS,
      authorize: ({ caller }) => caller !== null,
    }),
  ],
}
