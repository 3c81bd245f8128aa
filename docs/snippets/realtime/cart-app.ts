import { defineApp, expose } from 'holdfast/app'
import { cart } from '../workflows/messages.js'

export default defineApp({
  expose: [
    expose(cart, {
      operations: ['start'],
      signals: ['add'],
      updates: ['pay'],
      published: ['items'],
      reuseId: 'ifEnded',
    }),
  ],
})
