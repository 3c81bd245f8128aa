import { connect } from 'holdfast'
import { createApp, workflow } from 'holdfast/app'

const quote = workflow('quote', async (ctx, items: string[]) => {
  let total = 0
  for (const item of items) {
    total += await ctx.step(`price ${item}`, async () => item.length) // may do any I/O, and is retried
    await ctx.sleep('pause', '100ms') // could be a month
  }
  return total
})

const db = await connect()
const app = await createApp(db, { name: 'quotes', workflows: [quote] })

const run = await app.start(quote, ['pen', 'paper'], { id: 'q-1' })
console.log(await run.result()) // 8; a second start returns the stored result

await app.close()
await db.close()
