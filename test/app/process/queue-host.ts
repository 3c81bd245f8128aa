// Runs a host whose accounts post numbered events in order. Arguments: endpoints, and the URL that gets the events.
import { createApp, entity, queuedId, workflow } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'

interface Delivery {
  readonly account: string
  readonly n: number
}

const [endpoints, url] = process.argv.slice(2) as [string, string]
const deliver = workflow('deliver', { queue: ({ account }: Delivery) => account }, (ctx, { account, n }: Delivery) =>
  ctx.step('post', async () => void (await fetch(`${url}/${account}/${n}`, { method: 'POST' }))),
)
const Account = entity(
  'account',
  { shards: 8, initialState: () => ({ published: 0 }), events: { published: (state) => void state.published++ } },
  {
    commands: {
      publish(ctx) {
        const delivery = { account: ctx.id, n: ctx.state.published }
        ctx.emit('published')
        ctx.send(deliver, queuedId(deliver, delivery, ctx.scopedId(`${delivery.n}`))).start(delivery)
      },
    },
  },
)

process.on('disconnect', () => process.exit())
const db = await connect({ endpoints, timeout: '1m' })
await createApp(db, { name: 'hooks', modules: [Account, deliver], taskLivenessTimeout: '3s', watchdogTimeout: 0 })
process.send!('ready')
