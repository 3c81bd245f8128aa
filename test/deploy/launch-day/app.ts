// The logins and routes of the ticket sale. All of its settings for hosts and limits are the defaults.
import { createHmac, pbkdf2Sync } from 'node:crypto'
import { type App, defineApp, expose, exposeList, RejectedError } from 'holdfast/app'
import { ACCOUNTANT, type Books, passwordOf, SHOW } from './model.js'
import { letter, mailing, Order, payment, Show } from './sale.js'

export * from './sale.js'

/** This makes the app the bottleneck, and not the store or the visitors, which share its cores. */
const LOGIN_CPU_MS = 50

function tokenOf(user: string): string {
  const signature = createHmac('sha256', process.env.SESSION_KEY!).update(user).digest('hex')
  return `${user}.${signature}`
}

/** Blocks the host as a password hash in JavaScript would, for the same CPU time on any machine. */
function simulateHashing(password: string): void {
  const start = process.cpuUsage()
  while (process.cpuUsage(start).user < 1_000 * LOGIN_CPU_MS) pbkdf2Sync(password, 'salt', 2_000, 32, 'sha256')
}

async function logIn(request: Request): Promise<Response> {
  const { user, password } = (await request.json()) as { user: string; password: string }
  simulateHashing(password)
  return password === passwordOf(user) ? Response.json(tokenOf(user)) : new Response(null, { status: 401 })
}

async function readBooks(app: App): Promise<Books> {
  const books: Books = { orders: [], seated: await app.entity(Show, SHOW).query('orders'), incompleteRuns: [] }
  for (const workflow of [payment, mailing, letter]) {
    for (const status of ['running', 'stuck', 'failed'] as const) {
      for await (const { id } of app.listRuns({ workflow, status })) books.incompleteRuns.push(`${id} is ${status}`)
    }
  }
  for await (const order of app.index(Order, 'byStatus').scan()) books.orders.push(order)
  return books
}

export default defineApp({
  trustedProxies: ['10.0.0.4'],
  authenticate(request) {
    const token = request.headers.get('authorization')?.slice('Bearer '.length)
    if (token === undefined) return null
    const [user = ''] = token.split('.')
    if (token !== tokenOf(user)) throw new RejectedError('UNAUTHENTICATED')
    return user
  },
  async fetch(request, { app, authenticate }) {
    const { pathname } = new URL(request.url)
    if (pathname === '/login') return logIn(request)
    if (pathname === '/books' && (await authenticate()) === ACCOUNTANT) return Response.json(await readBooks(app))
    return new Response(null, { status: 404 })
  },
  expose: [
    expose(Show, { views: ['free'], authorize: 'everybody' }),
    expose(Show, { commands: ['hold', 'pay'], authorize: ({ caller, id }) => caller !== null && id === SHOW }),
    exposeList(Order, 'mine', {
      prefix: ({ caller }) => [caller],
      limit: 100,
      authorize: ({ caller }) => caller !== null,
    }),
  ],
})
