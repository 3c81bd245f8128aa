import { readFile } from 'node:fs/promises'
import Fastify, { type FastifyInstance } from 'fastify'
import { type Holdfast, HoldfastError } from 'holdfast'
import { type App, RejectedError, type RunningApp } from 'holdfast/app'
import { UniqueViolationError } from 'holdfast/tables'
import { z } from 'zod'
import { API } from './api.js'
import { CATALOG } from './catalog.js'
import { addLoginRoutes, authenticate } from './login.js'
import { listOrders, OrderQuery } from './orders.js'
import { Stock } from './stock.js'

const PAGE = new URL('page/', import.meta.url)
const FILES = [
  { path: '/', name: 'index.html', type: 'text/html' },
  { path: '/page.css', name: 'page.css', type: 'text/css' },
  { path: '/page.js', name: 'page.js', type: 'text/javascript' },
]

/** The whole shop, for a process of your own. */
export function createServer(db: Holdfast, app: RunningApp): FastifyInstance {
  const api = app.httpHandler({ ...API, authenticate: ({ headers }) => authenticate(db, headers.get('cookie')) })
  const server = createSite(db, app)
  server.register(api.fastify)
  return server
}

/** The page and the shop's own routes. */
export function createSite(db: Holdfast, app: App): FastifyInstance {
  const server = Fastify()
  server.setErrorHandler((error: Error, _, reply) => {
    const [status, message] = describeError(error)
    if (status >= 500) console.error(error)
    return reply.code(status).send({ message })
  })
  addLoginRoutes(server, db)
  server.get('/api/orders', async (request) => {
    return listOrders(db, await authenticate(db, request.headers.cookie), OrderQuery.parse(request.query))
  })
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

function describeError(error: Error & { statusCode?: number }): [status: number, message: string] {
  if (error instanceof z.ZodError) return [400, z.prettifyError(error)]
  if (error instanceof RejectedError && error.code === 'UNAUTHENTICATED') return [401, String(error.details)]
  // This error's own message would reveal the name of the other customer.
  if (error instanceof UniqueViolationError)
    return [409, `This ${error.index === 'byEmail' ? 'e-mail address' : 'name'} is taken.`]
  if (error instanceof HoldfastError)
    return error.code === 'INVALID_ARGUMENT' ? [400, error.message] : [503, 'Please try again later.']
  return error.statusCode === undefined ? [500, 'Something went wrong.'] : [error.statusCode, error.message]
}
