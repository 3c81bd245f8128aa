import { expose, type HttpOptions } from 'holdfast/app'
import { Lobby } from './lobby.js'
import { Table } from './table.js'
import { Wallet } from './wallet.js'

/** What browsers may call, and as whom. */
export const httpApi = {
  expose: [
    expose(Lobby, { views: ['tables'] }),
    expose(Table, { commands: ['bet', 'fold', 'show', 'leave'], views: ['seat'] }),
    expose(Wallet, { commands: ['buyIn'], views: ['chips'] }),
  ],
  // Everybody is who they claim to be. A real game looks up a session cookie here.
  authenticate: (request) => new URL(request.url).searchParams.get('player') || null,
} satisfies HttpOptions
