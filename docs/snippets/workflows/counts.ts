import { consumer } from 'holdfast/app'
import { Counter } from '../entities/counter.js'

export const counts = consumer('counts', { source: Counter, from: 'state' }, (batch, ctx) => {
  for (const { id, state, deleted } of batch) {
    if (deleted) ctx.delete([id])
    else ctx.put([id], state.count)
  }
})
