import { defineApp, expose } from 'holdfast/app'
import { order } from './order.js'
import { Product } from './product.js'

export { order, Product }

export default defineApp({ expose: [expose(Product, { commands: ['buy'], views: ['stock'] })] })
