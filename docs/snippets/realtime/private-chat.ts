import { type App, defineApp, entity, expose, exposeList, RejectedError, workflow } from 'holdfast/app'
import { z } from 'zod'

const MEMBERS_MAX = 500
const MESSAGES_PER_BATCH = 200
const Name = z.string().regex(/^[\w-]{1,40}$/)

type Post = { room: string; number: number; author: string; text: string }

export const Message = entity(
  'message',
  {
    initialState: (): Post => ({ room: '', number: 0, author: '', text: '' }),
    events: { stored: (state, post: Post) => Object.assign(state, post) },
    indexes: { history: { on: ['room', 'number'], include: ['author', 'text'] } },
  },
  {
    createdBy: ['store'],
    commands: {
      store: (ctx, post: Post) => ctx.emit('stored', post),
      remove: (ctx) => ctx.delete(),
    },
  },
)

export const Room = entity(
  'room',
  {
    initialState: () => ({ owner: '', members: new Set<string>(), online: new Set<string>(), posted: 0, deleted: 0 }),
    events: {
      created: (room, owner: string) => Object.assign(room, { owner, members: new Set([owner]) }),
      invited: (room, user: string) => room.members.add(user),
      removed: (room, user: string) => room.members.delete(user),
      arrived: (room, user: string) => room.online.add(user),
      left: (room, user: string) => room.online.delete(user),
      posted: (room) => room.posted++,
      closed: (room) => Object.assign(room, { owner: '', members: new Set() }),
      messagesDeleted: (room, upTo: number) => (room.deleted = upTo),
    },
  },
  {
    createdBy: ['create'],
    schemas: { invite: [Name], kick: [Name], post: [z.string().min(1).max(2_000)] },
    commands: {
      create(ctx) {
        if (ctx.exists) throw new RejectedError('NAME_TAKEN')
        ctx.emit('created', ctx.caller!)
      },
      invite(ctx, user: string) {
        if (ctx.caller !== ctx.state.owner) throw new RejectedError('NO_OWNER')
        if (ctx.state.members.size === MEMBERS_MAX) throw new RejectedError('ROOM_FULL')
        ctx.emit('invited', user)
      },
      kick(ctx, user: string) {
        if (ctx.caller !== ctx.state.owner) throw new RejectedError('NO_OWNER')
        ctx.emit('removed', user)
      },
      post(ctx, text: string) {
        const author = ctx.caller!
        if (!ctx.state.members.has(author)) throw new RejectedError('NO_MEMBER')
        ctx.emit('posted')
        const number = ctx.state.posted
        ctx.send(Message, `${ctx.id}:${number}`).store({ room: ctx.id, number, author, text })
        return number
      },
      remove(ctx): void {
        if (ctx.caller !== ctx.state.owner) throw new RejectedError('NO_OWNER')
        ctx.emit('closed')
        ctx.send(deleteMessages, ctx.scopedId('messages')).start(ctx.id)
      },
      deleteNextBatch(ctx) {
        const { posted, deleted } = ctx.state
        const upTo = Math.min(posted, deleted + MESSAGES_PER_BATCH)
        for (let number = deleted + 1; number <= upTo; number++) ctx.send(Message, `${ctx.id}:${number}`).remove()
        ctx.emit('messagesDeleted', upTo)
        return { hasMore: upTo < posted }
      },
    },
    views: {
      hasMember: (room, user: string) => room.members.has(user),
      online: (room) => [...room.online],
    },
    presence: {
      onConnect: (ctx, user) => ctx.emit('arrived', user),
      onDisconnect: (ctx, user) => ctx.emit('left', user),
    },
  },
)

export const deleteMessages = workflow('delete-messages', async (ctx, room: string): Promise<void> => {
  while (true) {
    const { hasMore } = await ctx.call(Room, room).deleteNextBatch()
    if (!hasMore) return
  }
})

async function isMember(app: App, room: string, caller: string | null): Promise<boolean> {
  return caller !== null && (await app.entity(Room, room).query('hasMember', caller))
}

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Room, { views: ['online'], authorize: ({ app, id, caller }) => isMember(app, id, caller) }),
    exposeList(Message, 'history', {
      schemas: [Name],
      prefix: (_, room) => [room],
      reverse: true,
      authorize: ({ app, input: [room], caller }) => isMember(app, room, caller),
    }),
    expose(Room, {
      commands: ['create', 'invite', 'kick', 'post', 'remove'],
      authorize: ({ id, caller }) => caller !== null && Name.safeParse(id).success,
    }),
  ],
})
