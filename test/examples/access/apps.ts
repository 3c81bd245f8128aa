/**
 * Every template, example and snippet that exposes anything, with a victim's data and the reviewed list of what others may
 * do to it. Operations are named as in the OpenAPI document, such as `cart.call.add`, `cart.query.items` or `order.result`.
 */
import type { App } from '../../../src/app/index.js'

export const ATTACKERS = ['a stranger', 'another user', 'another tenant'] as const
export type Attacker = (typeof ATTACKERS)[number]

const EVERYBODY = ATTACKERS
const USERS = ['another user', 'another tenant'] as const
const SAME_TENANT = ['another user'] as const

export interface Callers {
  readonly victim: string
  readonly 'another user': string
  /** In an app without tenants, this is just one more user. */
  readonly 'another tenant': string
}

export interface ExposingApp {
  /** The file that calls `expose` or `exposeList`. */
  readonly file: string
  /** The file to load, if it is another one. */
  readonly entry?: string
  readonly callers: Callers
  /** Creates the victim's data, and returns the id of the entity or run of each exposed type. */
  prepare(app: App, victim: string): Promise<Record<string, string>>
  /** Valid arguments or data for each operation that takes any. All kinds of start use the entry `TYPE.start`. */
  readonly inputs?: Readonly<Record<string, unknown>>
  /** Who may use an operation that the victim may not. */
  readonly insiders?: Readonly<Record<string, string>>
  /** For each workflow whose clients choose ids, an id that has no run yet, and that somebody else will need. */
  readonly unusedIds?: Readonly<Record<string, string>>
  /** The codes with which the app's own commands refuse a caller. Any other rejection means that the caller got through. */
  readonly refusals?: readonly string[]
  /** A text by which a list shows the victim's data. By default it is the id, which the rows of a collection lack. */
  readonly listedText?: string
  /** The operation that deletes the victim's data, which then has to be prepared again. */
  readonly deletion?: string
  readonly open: readonly { operations: readonly string[]; to: readonly Attacker[]; reason: string }[]
}

const PLAIN: Callers = { victim: 'ann', 'another user': 'bob', 'another tenant': 'eve' }
// The other tenant's name is a part of the victim's, which a careless comparison would accept.
const AT_TENANT: Callers = { victim: 'ann-1@acme', 'another user': 'bob-2@acme', 'another tenant': 'ann-1@me' }
const PEN = { sku: 'pen', quantity: 1 }

async function prepareCounter(app: App) {
  await app.entity('counter', 'clicks').add!(1)
  return { counter: 'clicks' }
}

async function prepareCart(app: App, victim: string) {
  await app.entity('cart', victim).add!(PEN)
  return { cart: victim }
}

async function startAs(app: App, owner: string, workflow: string, input: unknown): Promise<string> {
  return (await app.start(workflow, input, { owner })).id
}

const PUBLIC_COUNTER = {
  callers: PLAIN,
  prepare: prepareCounter,
  inputs: { 'counter.call.add': [1] },
  open: [{ operations: ['counter.call.add', 'counter.query.count'], to: EVERYBODY, reason: 'The counter is public.' }],
}

const TEMPLATES_AND_EXAMPLES: ExposingApp[] = [
  { file: 'examples/minimal/app.ts', ...PUBLIC_COUNTER },
  {
    file: 'examples/agent/app.ts',
    callers: AT_TENANT,
    async prepare(app, victim) {
      const conversation = app.entity('conversation', victim)
      await conversation.say!('Order 1042 arrived broken')
      const { runId } = (await conversation.query('chat')) as { runId: string }
      return { conversation: victim, turn: runId }
    },
    inputs: { 'conversation.call.say': ['Hello'], 'turn.signal.approve': true },
    insiders: { 'turn.signal.approve': 'sam@staff' },
    open: [],
  },
  {
    file: 'examples/chat/app.ts',
    callers: AT_TENANT,
    async prepare(app, victim) {
      const chat = `${victim}:first`
      const { runId } = (await app.entity('chat', chat).ask!('q1', 'Hello')) as { runId: string }
      return { chat, answer: runId }
    },
    inputs: { 'chat.call.ask': ['q2', 'Hello'], 'chat.call.regenerate': ['q1'], 'answer.signal.approve': true },
    open: [],
  },
  {
    file: 'examples/arena/app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.entity('lobby', 'main').open!()
      await app.entity('match', 'first').open!([victim])
      await app.entity('player', victim).record!(3, true)
      return { lobby: 'main', match: 'first', player: victim }
    },
    inputs: { 'match.input': { x: 1, y: 0, dashes: 0 } },
    open: [
      {
        operations: ['lobby.call.play', 'lobby.call.cancel', 'lobby.query.hall', 'lobby.query.seat'],
        to: USERS,
        reason: 'All players share one lobby, whose commands concern only their caller.',
      },
      {
        operations: ['match.query.board', 'match.live.sight', 'match.input'],
        to: USERS,
        reason: 'A spectator sees the scores, but has no sight, and the match ignores its input.',
      },
      { operations: ['player.list.top'], to: USERS, reason: 'Every player may see the leaderboard.' },
    ],
  },
  {
    file: 'examples/auction/backend/app.ts',
    callers: AT_TENANT,
    async prepare(app, victim) {
      const lamp = app.entity('auction', 'lamp@acme')
      await lamp.open!('Lamp', 3_600)
      await lamp.as(victim).bid!(5)
      return { auction: 'lamp@acme' }
    },
    // This bid is too low, so the victim stays the winner.
    inputs: { 'auction.call.bid': [1], 'auction.call.pay': ['test-valid'], 'auction.list.search': ['lamp'] },
    refusals: ['NOT_THE_WINNER'],
    open: [
      {
        operations: ['auction.call.bid', 'auction.query.page', 'auction.list.ending', 'auction.list.search'],
        to: SAME_TENANT,
        reason: "The members of a market see its auctions, and bid on each other's.",
      },
    ],
  },
  {
    file: 'examples/cards/http.ts',
    entry: 'examples/cards/app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.entity('wallet', victim).as(victim).buyIn!('jade', 100)
      return { wallet: victim, table: 'jade' }
    },
    inputs: { 'table.call.bet': [5], 'wallet.call.buyIn': ['ruby', 1] },
    refusals: ['NOT_YOUR_TURN', 'NOT_SEATED'],
    open: [
      {
        operations: ['table.list.occupied', 'table.query.seat'],
        to: EVERYBODY,
        reason: "Spectators are welcome, and the view hides other players' cards.",
      },
    ],
  },
  {
    file: 'examples/shop/api.ts',
    entry: 'examples/shop/app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      const cart = app.entity('cart', victim)
      await cart.setQuantity!('mug', 1)
      return { cart: victim, account: victim, checkout: (await cart.checkOut!('Pune')) as string }
    },
    inputs: {
      'cart.call.add': ['mug', 1],
      'cart.call.setQuantity': ['mug', 1],
      'cart.call.checkOut': ['Oslo'],
      'checkout.start': { customer: 'ann', address: 'Oslo', lines: [{ sku: 'pencils', quantity: 1 }] },
      'checkout.signal.confirm': { acceptTerms: true },
    },
    unusedIds: { checkout: 'ann/next' },
    open: [],
  },
  {
    file: 'examples/webhooks/app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.entity('account', victim).addEndpoint!('http://10.0.0.1/')
      return { account: victim }
    },
    inputs: {
      'account.call.addEndpoint': ['http://10.0.0.2/'],
      'account.call.removeEndpoint': ['ep_1'],
      'account.call.publish': ['order.paid', {}],
    },
    open: [],
  },
]

const SNIPPETS: ExposingApp[] = [
  { file: 'docs/snippets/entities/host.ts', ...PUBLIC_COUNTER },
  {
    file: 'docs/snippets/http/help-desk.ts',
    callers: { victim: 'acme:customer:ann', 'another user': 'acme:customer:bob', 'another tenant': 'ac:agent:eve' },
    async prepare(app) {
      const sla = await app.entity('ticket', 'acme:1').open!()
      return { ticket: 'acme:1', sla: String(sla) }
    },
    insiders: { 'ticket.call.answer': 'acme:agent:al' },
    open: [
      {
        operations: ['ticket.call.open', 'ticket.query.status', 'sla.published.due'],
        to: SAME_TENANT,
        reason: 'A ticket belongs to a company, and not to one of its users.',
      },
    ],
  },
  {
    file: 'docs/snippets/http/oidc-app.ts',
    callers: PLAIN,
    prepare: prepareCart,
    inputs: { 'cart.call.add': [PEN] },
    open: [],
  },
  {
    file: 'docs/snippets/http/server.ts',
    callers: PLAIN,
    prepare: async (app, victim) => ({
      ...(await prepareCart(app, victim)),
      quote: await startAs(app, victim, 'quote', PEN),
    }),
    inputs: { 'cart.call.add': [PEN], 'quote.start': PEN },
    open: [{ operations: ['quote.start'], to: EVERYBODY, reason: 'Anybody may ask for a quote of their own.' }],
  },
  {
    file: 'docs/snippets/lists/chat.ts',
    // One attacker's name is a part of the victim's, which a careless comparison would accept.
    callers: { victim: 'ann:1', 'another user': 'bob', 'another tenant': 'ann' },
    async prepare(app, victim) {
      await app.entity('room', 'lobby').as(victim).post!('Hello')
      await app.entity('marker', `${victim}:lobby`).read!(1)
      return { room: 'lobby', marker: `${victim}:lobby` }
    },
    inputs: {
      'room.call.post': ['Hi'],
      'room.call.edit': [1, 'Hi'],
      'room.list.history': ['lobby'],
      'room.list.unread': ['lobby', 0],
      'marker.call.read': [2],
    },
    refusals: ['NOT_YOURS'],
    listedText: '"seq":1',
    open: [
      {
        operations: ['room.call.post', 'room.list.history', 'room.list.unread'],
        to: USERS,
        reason: 'Every user may read and post in every room.',
      },
    ],
  },
  {
    file: 'docs/snippets/realtime/private-chat.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      const room = app.entity('room', 'plans').as(victim)
      await room.create!()
      await room.post!('Hello')
      return { room: 'plans' }
    },
    inputs: {
      'room.call.invite': ['cy'],
      'room.call.kick': ['cy'],
      'room.call.post': ['Hi'],
      'room.list.history': ['plans'],
    },
    refusals: ['NO_OWNER', 'NO_MEMBER'],
    listedText: 'Hello',
    deletion: 'room.call.remove',
    open: [{ operations: ['room.call.create'], to: USERS, reason: 'It only tells that the name is taken.' }],
  },
  {
    file: 'docs/snippets/lists/lists.ts',
    callers: { victim: 'acme:ann', 'another user': 'acme:bob', 'another tenant': 'ac:ann' },
    async prepare(app, victim) {
      const lamp = app.entity('auction', 'acme:lamp')
      await lamp.open!('Lamp', 3_600_000)
      await lamp.as(victim).bid!(5)
      return { auction: 'acme:lamp' }
    },
    inputs: { 'auction.call.bid': [1], 'auction.list.search': ['lamp'], 'auction.list.week': [Date.now()] },
    open: [
      {
        operations: ['auction.call.bid', 'auction.list.ending', 'auction.list.search', 'auction.list.week'],
        to: SAME_TENANT,
        reason: 'The users of a tenant see its auctions, and bid for them.',
      },
    ],
  },
  {
    file: 'docs/snippets/realtime/app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.entity('poll', 'lunch').vote!('pizza')
      return { poll: 'lunch', spell: await startAs(app, victim, 'spell', 'pizza') }
    },
    inputs: { 'poll.call.vote': ['soup'], 'spell.start': 'soup' },
    open: [
      { operations: ['poll.call.vote', 'poll.query.votes'], to: EVERYBODY, reason: 'The poll is public.' },
      { operations: ['spell.start'], to: EVERYBODY, reason: 'Anybody may start a run of their own.' },
    ],
  },
  {
    file: 'docs/snippets/realtime/cart-app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.start('cart', undefined, { id: victim, owner: victim })
      return { cart: victim }
    },
    inputs: { 'cart.signal.add': 'lamp' },
    unusedIds: { cart: 'cy' },
    open: [{ operations: ['cart.start'], to: USERS, reason: 'This starts a cart of their own, under a generated id.' }],
  },
  {
    file: 'docs/snippets/games/app.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.entity('room', 'KQZMTA').as(victim).create!()
      return { room: 'KQZMTA', matchmaker: 'casual' }
    },
    inputs: { 'room.input': { isTyping: true, emote: null } },
    open: [
      { operations: ['matchmaker.call.find'], to: USERS, reason: 'It queues only its caller.' },
      {
        operations: ['room.call.create', 'room.call.join', 'room.call.deal', 'room.query.players', 'room.live.moods'],
        to: USERS,
        reason: "A room's id is its invitation, and an existing room cannot be created again.",
      },
      { operations: ['room.query.hand', 'room.input'], to: USERS, reason: "These are the caller's own." },
    ],
  },
  {
    file: 'docs/snippets/realtime/race.ts',
    callers: PLAIN,
    async prepare(app, victim) {
      await app.entity('race', 'first').as(victim).join!()
      return { race: 'first' }
    },
    inputs: { 'race.input': { speed: 1 } },
    open: [
      {
        operations: ['race.call.join', 'race.query.laps', 'race.live.positions', 'race.input'],
        to: USERS,
        reason: "Every user may join a race, and an input moves only its caller's car.",
      },
    ],
  },
  {
    file: 'docs/snippets/tickets.ts',
    callers: PLAIN,
    async prepare(app) {
      await app.entity('show', 'hamlet').offer!(100)
      return { show: 'hamlet' }
    },
    open: [{ operations: ['show.call.book', 'show.query.seats'], to: EVERYBODY, reason: 'The app has no logins.' }],
  },
  {
    file: 'docs/snippets/tutorial/app.ts',
    callers: PLAIN,
    async prepare(app) {
      await app.entity('product', 'lamp').restock!(100)
      return { product: 'lamp' }
    },
    open: [
      { operations: ['product.call.buy', 'product.query.stock'], to: EVERYBODY, reason: 'The shop has no logins.' },
    ],
  },
  {
    file: 'docs/snippets/workflows/labels.ts',
    callers: AT_TENANT,
    prepare: async (app, victim) => ({ payment: await startAs(app, victim, 'payment', 5) }),
    inputs: { 'payment.start': 5 },
    open: [{ operations: ['payment.start'], to: EVERYBODY, reason: 'Anybody may start a payment of their own.' }],
  },
]

export const EXPOSING_APPS = [...TEMPLATES_AND_EXAMPLES, ...SNIPPETS]
