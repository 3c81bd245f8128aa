// Receives signed webhooks in the format of standardwebhooks.com: `holdfast dev webhook.ts --env-file .env`.
import { createHmac, timingSafeEqual } from 'node:crypto'
import { defineApp, entity, type FetchContext, workflow } from 'holdfast/app'
import { z } from 'zod'

/** An older delivery is refused, so a recorded one cannot be replayed after its run has been deleted. */
const TOLERANCE_SECONDS = 300

export const Account = entity(
  'account',
  { initialState: () => ({ cents: 0 }), events: { credited: (state, cents: number) => (state.cents += cents) } },
  { commands: { credit: (ctx, cents: number) => ctx.emit('credited', cents) }, views: { cents: ({ cents }) => cents } },
)

const Payment = z.object({ account: z.string(), cents: z.int().positive() })

// The retention must be longer than the time for which the sender retries.
export const creditPayment = workflow('credit-payment', { input: Payment, retention: '7d' }, async (ctx, payment) => {
  await ctx.call(Account, payment.account).credit(payment.cents)
})

function isSigned(headers: Headers, body: Buffer): boolean {
  const secret = Buffer.from(process.env.WEBHOOK_SECRET?.replace(/^whsec_/, '') ?? '', 'base64')
  if (secret.length === 0) throw new Error('set the variable WEBHOOK_SECRET')
  const timestamp = headers.get('webhook-timestamp')
  const isRecent = Math.abs(Date.now() / 1_000 - Number(timestamp)) <= TOLERANCE_SECONDS
  if (!isRecent) return false
  const hmac = createHmac('sha256', secret).update(`${headers.get('webhook-id')}.${timestamp}.`)
  const expected = Buffer.from(`v1,${hmac.update(body).digest('base64')}`)
  // While the sender rotates its secret, it sends several signatures.
  const signatures = (headers.get('webhook-signature') ?? '').split(' ').map((text) => Buffer.from(text))
  // An ordinary comparison would reveal, by its duration, how many bytes are right.
  return signatures.some((signature) => signature.length === expected.length && timingSafeEqual(signature, expected))
}

async function receivePayment(request: Request, { app }: FetchContext): Promise<Response> {
  // The signature covers the bytes as they were sent, so parse them only afterwards.
  const body = Buffer.from(await request.arrayBuffer())
  if (!isSigned(request.headers, body)) return new Response('wrong signature', { status: 401 })
  // A repeated delivery has the same id, and so starts no second run. Once `start` returns, the run is durable.
  await app.start(creditPayment, JSON.parse(body.toString()), { id: request.headers.get('webhook-id')! })
  return new Response(null, { status: 204 })
}

export default defineApp({
  fetch(request, context) {
    const route = `${request.method} ${new URL(request.url).pathname}`
    return route === 'POST /webhooks/payment' ? receivePayment(request, context) : new Response(null, { status: 404 })
  },
})
