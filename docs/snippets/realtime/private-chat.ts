import { type App, collection, defineApp, entity, expose, exposeList, RejectedError } from 'holdfast/app'
import { z } from 'zod'

const MEMBERS_MAX = 500
const Name = z.string().regex(/^[\w-]{1,40}$/)

export const Messages = collection('messages', {
  schema: z.object({ author: z.string(), text: z.string() }),
  key: ['seq'],
})

export const Room = entity(
  'room',
  {
    initialState: () => ({ owner: '', members: new Set<string>(), online: new Set<string>() }),
    events: {
      created: (room, owner: string) => Object.assign(room, { owner, members: new Set([owner]) }),
      invited: (room, user: string) => room.members.add(user),
      removed: (room, user: string) => room.members.delete(user),
      arrived: (room, user: string) => room.online.add(user),
      left: (room, user: string) => room.online.delete(user),
    },
    collections: [Messages],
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
        return ctx.rows(Messages).append({ author, text })
      },
      remove(ctx): void {
        if (ctx.caller !== ctx.state.owner) throw new RejectedError('NO_OWNER')
        ctx.delete()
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

async function isMember(app: App, room: string, caller: string | null): Promise<boolean> {
  return caller !== null && (await app.entity(Room, room).query('hasMember', caller))
}

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Room, { views: ['online'], authorize: ({ app, id, caller }) => isMember(app, id, caller) }),
    exposeList(Room, Messages, {
      name: 'history',
      include: ['author', 'text'],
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
