// The test copies this file into the new project, as the code with which its developer connects a provider.
import { task } from 'holdfast/app'

export interface ProviderCall {
  readonly kind: 'charge' | 'label'
  readonly idempotencyKey: string
  /** Every order of the test goes to another address. So this identifies it, whatever Holdfast's ids and keys are. */
  readonly address: string
}

export async function callProvider(call: ProviderCall): Promise<void> {
  const { PAYMENTS_URL, API_KEY, HOLDFAST_ENDPOINTS } = process.env
  const body = JSON.stringify({ ...call, secret: API_KEY, cluster: HOLDFAST_ENDPOINTS, edition: 'first edition' })
  const response = await fetch(PAYMENTS_URL!, { method: 'POST', body })
  if (!response.ok) throw new Error(`the provider answered ${response.status}`)
}

export const charge = task(
  'charge',
  { maxAttempts: 600, backoff: { initial: '1s', max: '1s' } },
  (ctx, address: string) => callProvider({ kind: 'charge', idempotencyKey: ctx.idempotencyKey, address }),
)
