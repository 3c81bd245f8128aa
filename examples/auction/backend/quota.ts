import { type App, entity, RejectedError } from 'holdfast/app'

const WINDOW_MS = 3_600_000
/** Many users can share an address. */
const USES_MAX = 100

/**
 * Counts the auctions and payments that one address has begun in an hour. Counting by user would not do, because anybody
 * can sign up. Its id is the address.
 */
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
        if (ctx.state.used >= USES_MAX) throw new RejectedError('TOO_MANY_REQUESTS')
        ctx.emit('used')
      },
    },
  },
)

/** @throws RejectedError if the address has used up its quota. In an access rule, that refuses the request. */
export function chargeQuota(app: App, address: string | null): Promise<void> {
  return app.entity(Quota, networkOf(address)).use()
}

/** Names what counts as one address. A client of IPv6 can use every address that begins with the same four groups. */
function networkOf(address: string | null): string {
  if (address === null) return 'unknown'
  const zeros = ':0'.repeat(9 - address.split(':').length)
  return address.replace('::', `${zeros}:`).split(':').slice(0, 4).join(':')
}
