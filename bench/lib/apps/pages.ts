// Each user has one inbox. A page watches it as a view, and as the row of a list. The hosts have their default limits.
import { defineApp, entity, expose, exposeList } from 'holdfast/app'
import { z } from 'zod'

export const Inbox = entity(
  'inbox',
  {
    initialState: () => ({ user: '', edition: 0 }),
    events: { changed: (state, fields: { user: string; edition: number }) => void Object.assign(state, fields) },
    indexes: { byUser: { on: ['user'], include: ['edition'] } },
  },
  {
    createdBy: ['change'],
    schemas: { change: [z.int()] },
    commands: { change: (ctx, edition: number) => ctx.emit('changed', { user: ctx.id, edition }) },
    views: { edition: (state) => state.edition },
  },
)

export default defineApp({
  maxHosts: Number(process.env.MAX_HOSTS),
  // All pages share one address.
  clientLimits: { perAddress: false },
  authenticate: (request: Request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Inbox, { commands: ['change'], views: ['edition'], authorize: ({ caller, id }) => caller === id }),
    exposeList(Inbox, 'byUser', {
      name: 'mine',
      prefix: ({ caller }) => [caller],
      authorize: ({ caller }) => caller !== null,
    }),
  ],
})
