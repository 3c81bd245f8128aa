import { collection, defineApp, entity, expose, exposeList, type HttpAccess, RejectedError } from 'holdfast/app'
import { z } from 'zod'

const Name = z.string().regex(/^[\w-]{1,40}$/)
const Text = z.string().min(1).max(2_000)

export const Messages = collection('messages', {
  schema: z.object({ author: z.string(), text: z.string(), sentAt: z.int() }),
  key: ['seq'],
})

export const Room = entity(
  'room',
  { initialState: () => ({}), events: {}, collections: [Messages] },
  {
    schemas: { post: [Text], edit: [z.int(), Text] },
    commands: {
      post: (ctx, text: string) => ctx.rows(Messages).append({ author: ctx.caller!, text, sentAt: ctx.nowMs }),
      edit(ctx, seq: number, text: string) {
        const message = ctx.rows(Messages).get([seq])
        if (message?.author !== ctx.caller) throw new RejectedError('NOT_YOURS')
        ctx.rows(Messages).put({ ...message, text })
      },
    },
    reads: { edit: (_, seq) => [Messages.at([seq])] },
  },
)

/** How far a user has read a room. Its id is `user:room`. */
export const Marker = entity(
  'marker',
  {
    initialState: () => ({ readUpTo: 0 }),
    events: { read: (state, seq: number) => (state.readUpTo = Math.max(state.readUpTo, seq)) },
  },
  {
    schemas: { read: [z.int()] },
    commands: { read: (ctx, seq: number) => ctx.emit('read', seq) },
    views: { readUpTo: (state) => state.readUpTo },
  },
)

const userOf = (id: string) => id.slice(0, Math.max(0, id.lastIndexOf(':')))
const isOwn = ({ caller, id }: HttpAccess) => caller === userOf(id)
// Every user may read and post in every room. The guide "A private chat" has rooms for members.
const isUser = ({ caller }: HttpAccess) => caller !== null

const lists = [
  exposeList(Room, Messages, {
    name: 'history',
    include: ['author', 'text', 'sentAt'],
    schemas: [Name],
    prefix: (_, room) => [room],
    reverse: true,
    limit: 50,
    authorize: isUser,
  }),
  exposeList(Room, Messages, {
    name: 'unread',
    include: [],
    schemas: [Name, z.int()],
    prefix: (_, room) => [room],
    bounds: (_, _room, readUpTo) => ({ start: readUpTo + 1 }),
    limit: 99,
    authorize: isUser,
  }),
]

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    ...lists,
    expose(Room, {
      commands: ['post', 'edit'],
      authorize: (access) => isUser(access) && Name.safeParse(access.id).success,
    }),
    expose(Marker, { commands: ['read'], views: ['readUpTo'], authorize: isOwn }),
  ],
})
