import { type App, defineApp, expose, exposeList, type HttpAccess } from 'holdfast/app'
import { z } from 'zod'
import { Auction, payment, tenantOf } from './auction.js'

export { Auction, payment }

const Word = z.string().max(200).toLowerCase()
const authorize = ({ caller }: HttpAccess) => caller !== null
const lists = [
  exposeList(Auction, 'ending', { prefix: ({ caller }) => [tenantOf(caller), 'open'], limit: 20, authorize }),
  exposeList(Auction, 'byBidder', { name: 'mine', prefix: ({ caller }) => [caller], authorize }),
]

const WEEK_MS = 7 * 24 * 3_600_000
const boundedLists = [
  exposeList(Auction, 'search', {
    schemas: [Word],
    prefix: ({ caller }) => [tenantOf(caller)],
    bounds: (_, text) => ({ startsWith: text }),
    authorize,
  }),
  exposeList(Auction, 'ending', {
    name: 'week',
    schemas: [z.int()],
    prefix: ({ caller }) => [tenantOf(caller), 'open'],
    bounds: (_, midnightMs) => ({ start: midnightMs, end: midnightMs + WEEK_MS }),
    authorize,
  }),
]

const bids = expose(Auction, {
  commands: ['bid'],
  authorize: ({ caller, id }) => caller !== null && tenantOf(caller) === tenantOf(id),
})

export const failedPayments = (app: App, tenant: string) =>
  app.listRuns({ workflow: payment, status: 'failed', labels: { tenant } })

export async function eraseUser(app: App, user: string) {
  for await (const { id } of app.index(Auction, 'byBidder').scan({ prefix: [user] })) {
    await app.entity(Auction, id).forget(user).catch(ignoreNotFound)
    await app.eraseHistory(Auction, id)
  }
  const payments = app.listRuns({ workflow: payment, labels: { user } })
  await payments.terminate()
  await payments.delete()
}

/** An auction that has been deleted since the scan still has a history to erase. */
function ignoreNotFound(error: { code?: string }): void {
  if (error.code !== 'NOT_FOUND') throw error
}

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [...lists, ...boundedLists, bids],
})
