import { consumer } from 'holdfast/app'
import { Counter } from '../entities/counter.js'

export const totals = consumer('totals', { source: Counter, partitions: 4 }, async (batch, ctx) => {
  for (const { id, timestamp, events } of batch) {
    const key = [id, new Date(timestamp).toISOString().slice(0, 10)] // a row per counter and day
    for (const [, amount] of events) {
      ctx.put(key, ((await ctx.get<number>(key)) ?? 0) + amount)
      if (id !== 'all') ctx.send(Counter, 'all').add(amount) // exactly once, like the row
    }
  }
})
