/** An app that puts a customer's data into ids, keys, values and errors. It is deployed, so it imports only the package. */
import { consumer, defineApp, entity, task, workflow } from 'holdfast/app'

export interface Details {
  email: string
  notes: string
}

export const Customer = entity(
  'customer',
  {
    shards: 2,
    initialState: (): Details => ({ email: '', notes: '' }),
    indexes: { byEmail: { on: ['email'], include: ['notes'] } },
    events: { registered: (state, details: Details) => void Object.assign(state, details) },
  },
  {
    createdBy: ['register'],
    commands: {
      register: (ctx, details: Details) => ctx.emit('registered', details),
      fail(_, _details: Details, message: string): void {
        throw new Error(message)
      },
    },
  },
)

export const directory = consumer('directory', { source: Customer, partitions: 1 }, (commits, ctx) => {
  for (const { id, deleted } of commits) {
    if (deleted) ctx.delete([id])
    else ctx.put([id], true)
  }
})

export const mail = task('mail', ({ attempt }, details: Details, message: string) => {
  if (attempt === 1) throw new Error(message)
  return details
})

export const welcome = workflow('welcome', { shards: 1 }, (ctx, input: { details: Details; message: string }) =>
  ctx.run(mail, input.details, input.message),
)

export default defineApp({ minHosts: 1, maxHosts: 1 })
