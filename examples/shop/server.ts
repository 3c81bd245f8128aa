import { readFile } from 'node:fs/promises'
import Fastify, { type FastifyInstance } from 'fastify'
import { expose, type HttpAccess, RejectedError, type RunningApp } from 'holdfast/app'
import { Account, Cart, checkout, Orders, Stock } from './app.js'
import { CATALOG, Customer, type Order } from './catalog.js'

/** The path is relative to the compiled file in dist/. */
const PAGE = new URL('../../../examples/shop/page/', import.meta.url)
const FILES = [
  { path: '/', name: 'index.html', type: 'text/html' },
  { path: '/page.css', name: 'page.css', type: 'text/css' },
  { path: '/page.js', name: 'page.js', type: 'text/javascript' },
]

export function createServer(app: RunningApp): FastifyInstance {
  const api = app.httpHandler({
    basePath: '/api',
    openapi: true,
    authenticate,
    expose: [
      expose(Cart, { commands: ['setQuantity', 'checkOut'], views: ['contents'], authorize: ownsEntity }),
      expose(Account, { views: ['balance'], authorize: ownsEntity }),
      expose(Orders, { views: ['latest'], authorize: ownsEntity }),
      expose(checkout, { operations: ['start', 'result', 'cancel'], signals: ['confirm'], authorize: ownsRun }),
    ],
  })

  const server = Fastify()
  server.register(api.fastify)
  server.get('/api/products', () => {
    return Promise.all(
      Object.entries(CATALOG).map(async ([sku, product]) => {
        return { sku, ...product, available: await app.entity(Stock, sku).query('available') }
      }),
    )
  })
  for (const { path, name, type } of FILES)
    server.get(path, async (_, reply) => reply.type(`${type}; charset=utf-8`).send(await readFile(new URL(name, PAGE))))
  return server
}

/** Everybody is who they claim to be. A real shop looks up a session cookie here. */
function authenticate(request: Request): string {
  const customer = Customer.safeParse(new URL(request.url).searchParams.get('user'))
  if (!customer.success) throw new RejectedError('UNAUTHENTICATED')
  return customer.data
}

function ownsEntity({ caller, id }: HttpAccess): boolean {
  return id === caller
}

function ownsRun({ caller, id, operation, input }: HttpAccess): boolean {
  // The input says who pays, so checking the id is not enough.
  return id.startsWith(`${caller}/`) && (operation !== 'start' || (input as Order).customer === caller)
}
