/** An app with one fault of each kind that its page in the console must reveal. */
import { consumer, defineApp, entity, expose, fn, graph, limit, RejectedError, task, workflow } from 'holdfast/app'

export const Cart = entity(
  'cart',
  {
    shards: 1,
    initialState: () => ({ items: 0, isAbroad: false }),
    events: {
      added: (state) => void state.items++,
      moved(state) {
        state.isAbroad = true
      },
    },
  },
  {
    createdBy: 'any',
    commands: {
      add: (ctx) => ctx.emit('added'),
      move: (ctx) => ctx.emit('moved'),
      redeem() {
        throw new RejectedError('NO_SUCH_COUPON')
      },
      reprice() {
        // It blocks the event loop, as a costly computation would.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120)
      },
    },
    views: {
      count: (state) => state.items,
      invoice(state) {
        if (state.isAbroad) throw new RangeError('there is no tax rate for this country')
        return state.items
      },
    },
  },
)

const never = (signal: AbortSignal) => new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))

class ProviderError extends Error {}
export const charge = task('charge', { maxAttempts: 1 }, () => {
  throw new ProviderError('the payment provider has answered with 502')
})
export const pay = graph('pay', { shards: 1 }, (w) => w.run(charge))

export const pack = task('pack', { concurrencyPerHost: 2 }, (ctx) => never(ctx.signal))
export const ship = graph('ship', { shards: 1 }, (w) => w.run(pack))

export const refund = workflow('refund', { shards: 1 }, (ctx) =>
  ctx.step('send receipt', ({ signal }) => never(signal)),
)

const mailQuota = limit('mail-quota', { rate: { count: 1, per: '1d' } })
export const mail = fn('mail', { shards: 1, limit: mailQuota }, () => {})

export const search = consumer('search', { source: Cart, partitions: 1 }, () => new Promise<void>(() => {}))

const exposed = [
  expose(Cart, { commands: ['add', 'move', 'redeem', 'reprice'], views: ['count', 'invoice'], authorize: 'everybody' }),
]

function authenticate(request: Request): string | null {
  const token = request.headers.get('x-token')
  return token === null ? null : token.replace(process.env.TOKEN_SECRET!.trim(), '')
}

export default defineApp({ maxHosts: 1, idleTimeout: '5s', authenticate, expose: exposed })
