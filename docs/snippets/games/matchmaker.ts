import { randomUUID } from 'node:crypto'
import { type EntityContext, entity } from 'holdfast/app'
import { Room } from './room.js'

export interface Queue {
  /** The id of the room that the waiting players will get. */
  room: string | null
  players: Set<string>
}

const events = {
  queued(state: Queue, { player, room }: { player: string; room: string }) {
    state.room = room
    state.players.add(player)
  },
  matched(state: Queue) {
    state.room = null
    state.players.clear()
  },
}

export const Matchmaker = entity(
  'matchmaker',
  { initialState: (): Queue => ({ room: null, players: new Set() }), events },
  {
    commands: {
      find(ctx): string {
        const room = ctx.state.room ?? randomUUID()
        if (ctx.state.players.size === 0) ctx.setTimer('stopWaiting', '30s')
        ctx.emit('queued', { player: ctx.caller!, room })
        if (ctx.state.players.size === 2) openRoom(ctx)
        return room
      },
    },
    timers: { stopWaiting: openRoom },
  },
)

function openRoom(ctx: EntityContext<Queue, typeof events>): void {
  ctx.send(Room, ctx.state.room!).openFor([...ctx.state.players])
  ctx.emit('matched')
  ctx.cancelTimer('stopWaiting')
}
