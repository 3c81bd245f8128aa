// The log of an account's deliveries. It is read from the runs, so keeping it costs a healthy delivery no write of its own.
import { type App, RejectedError, type RunStatus } from 'holdfast/app'
import { Account, type Delivery, deliver } from './webhooks.js'

const ROWS = 20

/** Names the last delivery of a page, as `TIME.ID`. */
export const CURSOR = /^(\d{1,15})\.([\w-]{1,100})$/

interface LogQuery {
  readonly status?: RunStatus | undefined
  /** The `cursor` of the page before. */
  readonly cursor?: string | undefined
}

/** Returns a page of deliveries, by their last change of status. The whole log begins with those that hold up a queue. */
export async function listDeliveries(app: App, account: string, { status, cursor = '' }: LogQuery = {}) {
  const [, time, id] = CURSOR.exec(cursor) ?? []
  const after = id === undefined ? undefined : { id, updatedAt: Number(time) }
  const runs = await Array.fromAsync(
    app.listRuns({ workflow: deliver, labels: { account }, status, after, limit: ROWS + 1 }),
  )
  const blockers = status === undefined ? await findBlockers(app, account) : []
  const others = runs
    .slice(0, ROWS)
    .map((run) => run.id)
    .filter((each) => !blockers.includes(each))
  const ids = after === undefined ? [...blockers, ...others] : others
  const last = runs.length > ROWS ? runs[ROWS - 1] : undefined
  return {
    deliveries: await Promise.all(ids.map((each) => describeDelivery(app, each))),
    cursor: last === undefined ? null : `${last.updatedAt}.${last.id}`,
  }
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
  const run = app.getRun(deliver, id)
  const [{ input, status, waitingFor, steps }, history] = await Promise.all([run.describe(), run.history()])
  const { endpoint, body, earlierFailures = 0 } = input as Delivery
  const { type, timestamp } = JSON.parse(body) as { type: string; timestamp: string }
  // A step forgets its failures when it is retried by hand. The history has them all.
  const attempts = history.filter((event) => event.step === 'post' && ['failed', 'completed'].includes(event.type))
  const failures = attempts.filter((event) => event.type === 'failed')
  return {
    id,
    type,
    endpoint,
    status: waitingFor ? 'queued' : status,
    publishedAt: Date.parse(timestamp),
    attemptedAt: attempts.at(-1)?.timestamp,
    failures: earlierFailures + failures.length,
    error: failures.at(-1)?.failure?.message,
    retryAt: steps.find(({ name }) => name === 'post')?.dueAt,
  }
}

/** Skips the delay of a delivery that is being retried. One that has failed is sent again, after those that are queued. */
export async function replay(app: App, account: string, id: string): Promise<void> {
  const run = app.getRun(deliver, id)
  const { labels, status, input } = await run.describe()
  if (labels?.account !== account) throw new RejectedError('NOT_FOUND')
  if (status === 'running') return void (await run.retry())
  if (status !== 'failed') throw new RejectedError('NOT_FAILED')
  // The new run replaces the old one and its history, so its input carries the count of failures.
  const { failures } = await describeDelivery(app, id)
  const delivery = { ...(input as Delivery), earlierFailures: failures }
  await app.start(deliver, delivery, { id, reuseId: 'ifFailed', fairnessKey: account })
}
