import { connect } from 'holdfast'
import { createApp, graph, task } from 'holdfast/app'

const price = task('price', async (_, item: string) => item.length) // may do any I/O
const total = task('total', (_, ...prices: number[]) => prices.reduce((a, b) => a + b, 0))

const quote = graph('quote', (w, items: string[]) => {
  const prices = items.map((item) => w.run(price, item)) // these tasks will run concurrently
  return w.run(total, ...prices) // and this one when they have all finished
})

const db = await connect()
const app = await createApp(db, { name: 'graphs', workflows: [quote], tasks: [price, total] })

const run = await app.start(quote, ['pen', 'paper'], { id: 'q-1' })
console.log(await run.result()) // 8; a second start returns the stored result

await app.close()
await db.close()
