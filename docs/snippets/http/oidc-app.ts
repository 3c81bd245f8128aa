import { defineApp, expose } from 'holdfast/app'
import { z } from 'zod'
import { Cart } from './cart.js'
import { verifyTokensOf } from './oidc.js'

export { Cart }

// `jose` skips the check of an issuer or audience that is undefined, so a missing variable must fail the deploy.
const env = z
  .object({ OIDC_ISSUER: z.url(), OIDC_JWKS_URL: z.url(), OIDC_AUDIENCE: z.string().min(1) })
  .parse(process.env)

export default defineApp({
  authenticate: verifyTokensOf({ issuer: env.OIDC_ISSUER, jwksUrl: env.OIDC_JWKS_URL, audience: env.OIDC_AUDIENCE }),
  expose: [expose(Cart, { commands: ['add'], views: ['items'], authorize: ({ caller, id }) => caller === id })],
})
