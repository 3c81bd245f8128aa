import { type App, entity, RejectedError } from 'holdfast/app'
import { networkOf } from './rate-limit.js'

const WINDOW_MS = 60_000
/** Many customers can share an address. */
const USES_MAX = 60

/** Counts the checkouts of one address. Each stores an order and may book a parcel, even if it is then undone. Its id is the address. */
export const Quota = entity(
  'quota',
  {
    retention: '1h',
    expireAfter: '2h',
    shards: 4,
    initialState: () => ({ used: 0, untilMs: 0 }),
    events: {
      renewed: (state, untilMs: number) => void Object.assign(state, { used: 0, untilMs }),
      used: (state) => void state.used++,
    },
  },
  {
    commands: {
      use(ctx) {
        if (ctx.nowMs >= ctx.state.untilMs) ctx.emit('renewed', ctx.nowMs + WINDOW_MS)
        if (ctx.state.used >= USES_MAX) throw new RejectedError('TOO_MANY_ORDERS')
        ctx.emit('used')
      },
    },
  },
)

/** @throws RejectedError if the address has used up its quota. In an access rule, that refuses the request. */
export function chargeQuota(app: App, address: string | null): Promise<void> {
  return app.entity(Quota, networkOf(address)).use()
}
