import { connect } from 'holdfast/browser'
import type config from './cart-app.js'

export const client = connect<typeof config>('/', { token: () => 'ann' })

const run = await client.start('cart', undefined, { id: 'ann', withSignal: { name: 'add', data: 'lamp' } })
run.watch('items', (items) => console.log(items))
console.log(await run.update('pay'))
