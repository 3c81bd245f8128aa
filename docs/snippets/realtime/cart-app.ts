import { defineApp, expose } from 'holdfast/app'
import { cart } from '../workflows/messages.js'

export { cart }

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(cart, {
      operations: ['start'],
      signals: ['add'],
      updates: ['pay'],
      published: ['items'],
      reuseId: 'ifEnded',
      authorize: ({ caller }) => caller !== null,
      authorizeId: ({ caller, id }) => id === caller,
    }),
  ],
})
