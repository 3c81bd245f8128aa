// The log of an account's deliveries. It is read from the runs, so keeping it costs a delivery no write of its own.
import { type App, RejectedError, type RunStatus } from 'holdfast/app'
import { type Delivery, deliver } from './webhooks.js'

const ROWS = 20

/** Returns the deliveries whose status has changed last. */
export async function listDeliveries(app: App, account: string, status?: RunStatus) {
  const ids: string[] = []
  for await (const { id } of app.listRuns({ workflow: deliver, labels: { account }, status, limit: ROWS })) ids.push(id)
  return Promise.all(ids.map((id) => describeDelivery(app, id)))
}

async function describeDelivery(app: App, id: string) {
  const { input, status, waitingFor, startedAt, steps } = await app.getRun(deliver, id).describe()
  const { endpoint, body } = input as Delivery
  const { failures = 0, failure, dueAt } = steps.find(({ name }) => name === 'post') ?? {}
  const type: string = JSON.parse(body).type
  const attempts = { failures, error: failure?.message, retryAt: dueAt }
  return { id, type, endpoint, startedAt, status: waitingFor ? 'queued' : status, ...attempts }
}

/** Skips the delay of a delivery that is being retried. One that has failed is sent again, after those that are queued. */
export async function replay(app: App, account: string, id: string): Promise<void> {
  const run = app.getRun(deliver, id)
  const { labels, status } = await run.describe()
  if (labels?.account !== account) throw new RejectedError('NOT_FOUND')
  // Without `force`, Holdfast refuses to repeat an attempt that may have arrived, such as one that has timed out.
  if (status === 'failed') await run.restart({ force: true })
  else if (status === 'running') await run.retry()
  else throw new RejectedError('NOT_FAILED')
}
