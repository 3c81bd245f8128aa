import { defineApp, entity, expose, exposeList, type HttpAccess, RejectedError } from 'holdfast/app'
import { z } from 'zod'

const Room = z.string().regex(/^[\w-]{1,40}$/)

/** Its id is `author:uuid`. */
export const Message = entity(
  'message',
  {
    initialState: () => ({ room: '', author: '', text: '', sentAt: 0 }),
    events: {
      posted: (state, message: { room: string; author: string; text: string; sentAt: number }) =>
        Object.assign(state, message),
    },
    indexes: {
      history: { on: ['room', 'sentAt'], include: ['author', 'text'] },
      arrivals: { on: ['room', 'sentAt'] },
    },
  },
  {
    createdBy: ['post'],
    schemas: { post: [Room, z.string().min(1).max(2_000)] },
    commands: {
      post(ctx, room: string, text: string) {
        if (ctx.exists) throw new RejectedError('ALREADY_POSTED')
        ctx.emit('posted', { room, author: userOf(ctx.id), text, sentAt: ctx.nowMs })
      },
    },
  },
)

/** How far a user has read a room. Its id is `user:room`. */
export const Marker = entity(
  'marker',
  {
    initialState: () => ({ readUpTo: 0 }),
    events: { read: (state, sentAt: number) => (state.readUpTo = Math.max(state.readUpTo, sentAt)) },
  },
  {
    schemas: { read: [z.int()] },
    commands: { read: (ctx, sentAt: number) => ctx.emit('read', sentAt) },
    views: { readUpTo: (state) => state.readUpTo },
  },
)

const userOf = (id: string) => id.slice(0, Math.max(0, id.lastIndexOf(':')))
const isOwn = ({ caller, id }: HttpAccess) => caller === userOf(id)
// Every user may read every room. The guide "A private chat" has rooms for members.
const isUser = ({ caller }: HttpAccess) => caller !== null

const lists = [
  exposeList(Message, 'history', {
    schemas: [Room],
    prefix: (_, room) => [room],
    reverse: true,
    limit: 50,
    authorize: isUser,
  }),
  exposeList(Message, 'arrivals', {
    name: 'unread',
    schemas: [Room, z.int()],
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
    expose(Message, { commands: ['post'], authorize: isOwn }),
    expose(Marker, { commands: ['read'], views: ['readUpTo'], authorize: isOwn }),
  ],
})
