// The log of an account's deliveries. It is read from the runs, so keeping it costs a healthy delivery no write of its own.
import { type App, RejectedError, type RunStatus } from 'holdfast/app'
import { Account, type Delivery, deliver } from './webhooks.js'

const ROWS = 20

/** Returns the deliveries whose status has changed last. Without a status, those that hold up a queue come first. */
export async function listDeliveries(app: App, account: string, status?: RunStatus) {
  const ids = new Set(status === undefined ? await findBlockers(app, account) : [])
  for await (const { id } of app.listRuns({ workflow: deliver, labels: { account }, status, limit: ROWS })) ids.add(id)
  return Promise.all([...ids].map((id) => describeDelivery(app, id)))
}

/** Returns the deliveries that are being retried. Each is the oldest of its queue, so a long queue would hide it. */
async function findBlockers(app: App, account: string): Promise<string[]> {
  const blockers: string[] = []
  for (const { lastRetried } of await app.entity(Account, account).query('endpoints')) {
    if (lastRetried !== undefined && (await isRunning(app, lastRetried))) blockers.push(lastRetried)
  }
  return blockers
}

async function isRunning(app: App, id: string): Promise<boolean> {
  try {
    const { status, waitingFor } = await app.getRun(deliver, id).describe()
    return status === 'running' && waitingFor === undefined
  } catch (error) {
    // The run's retention has passed.
    if ((error as { code?: string }).code === 'NOT_FOUND') return false
    throw error
  }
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
