import { expose, exposeList, type HttpOptions } from 'holdfast/app'
import { Table } from './table.js'
import { Wallet } from './wallet.js'

/** What browsers may call, and as whom. */
export const httpApi = {
  expose: [
    exposeList(Table, 'occupied', { prefix: [], authorize: 'everybody' }),
    // Everybody may watch a table, but only players may act.
    expose(Table, { views: ['seat'], authorize: 'everybody' }),
    expose(Table, { commands: ['bet', 'fold', 'show', 'leave'], authorize: ({ caller }) => caller !== null }),
    expose(Wallet, { commands: ['buyIn'], views: ['chips'], authorize: ({ caller, id }) => caller === id }),
  ],
  // Everybody is who they claim to be. A real game looks up a session cookie here.
  authenticate: (request) => new URL(request.url).searchParams.get('player') || null,
  queryParameters: ['player'],
} satisfies HttpOptions
