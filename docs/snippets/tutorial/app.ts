import { defineApp, expose } from 'holdfast/app'
import { order } from './order.js'
import { Product } from './product.js'

export { order, Product }

export default defineApp({
  authenticate: () => null, // There is no login: every customer is an anonymous visitor.
  expose: [expose(Product, { commands: ['buy'], views: ['stock'], authorize: 'everybody' })],
  permissions: ['read:["shop",*]'], // The keys that its code uses directly.
})
