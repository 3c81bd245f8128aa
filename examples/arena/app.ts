// The game as a deployed app: its entities, what pages may call, and the page itself.
import { defineApp, expose, exposeList } from 'holdfast/app'
import { Player } from './leaderboard.js'
import { Lobby } from './lobby.js'
import { authenticate, loginRoutes } from './login.js'
import { Match } from './match.js'

export { Lobby, Match, Player }

export default defineApp({
  assets: new URL('public', import.meta.url),
  fetch: loginRoutes,
  authenticate,
  // The keys of the sessions. A deploy checks that the app's user may use them.
  permissions: ['read:["arena",*]', 'write:["arena",*]'],
  // Pages cannot call anything else, so only a match can award points. `authenticate` has refused whoever is not logged in.
  expose: [
    expose(Lobby, { commands: ['play', 'cancel'], views: ['hall', 'seat'], authorize: ({ id }) => id === 'main' }),
    // Spectators are welcome. A match ignores the input of anybody who is not one of its players.
    expose(Match, { views: ['board'], live: { views: ['sight'], input: true }, authorize: 'everybody' }),
    expose(Player, { views: ['totals'], authorize: ({ caller, id }) => caller === id }),
    exposeList(Player, 'byPoints', { name: 'top', prefix: [], reverse: true, limit: 10, authorize: 'everybody' }),
  ],
})
