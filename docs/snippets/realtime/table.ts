import { entity } from 'holdfast/app'

/** One game. Let only its few players watch it, because the state keeps everybody who has left. */
export const Table = entity(
  'table',
  {
    initialState: () => ({ online: new Set<string>(), forfeited: new Set<string>() }),
    events: {
      arrived: (state, player: string) => void state.online.add(player),
      left: (state, player: string) => void state.online.delete(player),
      forfeited: (state, player: string) => void state.forfeited.add(player),
    },
  },
  {
    commands: {
      open() {},
      join(ctx) {
        if (!ctx.present.has(ctx.caller!)) ctx.setTimer(`forfeit:${ctx.caller}`, '1m')
      },
    },
    views: { online: (state) => state.online },
    timers: { forfeit: (ctx, player) => ctx.emit('forfeited', player) },
    presence: {
      onConnect(ctx, player) {
        ctx.emit('arrived', player)
        ctx.cancelTimer(`forfeit:${player}`)
      },
      onDisconnect(ctx, player) {
        ctx.emit('left', player)
        ctx.setTimer(`forfeit:${player}`, '1m')
      },
    },
  },
)
