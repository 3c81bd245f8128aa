import { defineApp, expose, exposeList, type HttpAccess } from 'holdfast/app'
import { z } from 'zod'
import { tenantOf } from '../lib/ids'
import { Auction, wordsOf } from './auction'
import { authenticate, loginRoutes, ORIGINS, readSecret } from './login'
import { logins } from './login-store'
import { chargeQuota } from './quota'

export { eraseUser } from './erase-user'
export { payment } from './payment'
export { Quota } from './quota'
export { Auction }

const isLoggedIn = ({ caller }: HttpAccess) => caller !== null

export default defineApp({
  async migrate(db) {
    // Without a secret, the deploy fails here, and not later for each visitor.
    await readSecret(db)
    await logins.migrate(db)
  },
  permissions: ['read:["auction",*]', 'write:["auction",*]'],
  authenticate,
  fetch: loginRoutes,
  publicOrigins: ORIGINS,
  // The addresses of your reverse proxy and of Next.js. Without them, all visitors share the limits of one address.
  trustedProxies: process.env.TRUSTED_PROXIES?.match(/[^\s,]+/g) ?? [],
  expose: [
    expose(Auction, {
      commands: ['bid', 'pay'],
      views: ['page'],
      async authorize({ app, address, caller, id, name }) {
        if (caller === null || tenantOf(caller) !== tenantOf(id)) return false
        // The provider charges for declined cards too, and thieves would try stolen ones by the thousand.
        if (name === 'pay') await chargeQuota(app, address)
        return true
      },
    }),
    exposeList(Auction, 'ending', {
      prefix: ({ caller }) => [tenantOf(caller), 'open'],
      limit: 6,
      authorize: isLoggedIn,
    }),
    exposeList(Auction, 'search', {
      schemas: [z.string().max(80)],
      prefix: ({ caller }) => [tenantOf(caller)],
      bounds: (_, text) => ({ startsWith: wordsOf(text)[0] ?? '' }),
      limit: 6,
      authorize: isLoggedIn,
    }),
    exposeList(Auction, 'byBidder', {
      name: 'mine',
      prefix: ({ caller }) => [caller],
      limit: 8,
      reverse: true,
      authorize: isLoggedIn,
    }),
  ],
})
