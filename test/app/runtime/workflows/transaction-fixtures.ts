import { type Run, type StepFailedError, workflow } from '../../../../src/app/index.js'
import type { Handler } from '../../../../src/app/model/entity/definition.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { taskDefinitionOf } from '../../../../src/app/model/workflow/api/task.js'
import type { JobSpec } from '../../../../src/app/runtime/base/messages.js'
import { transactionTask } from '../../../../src/app/runtime/worker/functions/transaction-step.js'
import type { JobHost } from '../../../../src/app/runtime/worker/task-job.js'
import type { Transaction } from '../../../../src/client/index.js'
import { keysUnder, type Scenario } from './fixtures.js'

/** Moves one unit between two keys, and returns the new value of the second. */
export async function transfer(tx: Transaction, by = 1): Promise<number> {
  tx.increment('a/from', -by)
  tx.increment('z/to', by)
  return (await tx.get<number>('z/to'))!
}

export const reverse = workflow('reverse', { shards: 1 }, (ctx) => ctx.transaction('reverse', (tx) => transfer(tx, -1)))

/** Returns how many units have been moved. */
export async function transferred({ db }: Scenario['cluster']): Promise<number> {
  const [from = 0, to = 0] = await db.getMany<number>(['a/from', 'z/to'])
  if (from + to !== 0) throw new Error(`only half of a transfer was written: ${from} and ${to}`)
  return to
}

export function intentRows(cluster: Scenario['cluster']) {
  return keysUnder(cluster, keys.index({ app: 'test', type: 'job', number: 0 }, 'intents'))
}

export function describeFailure({ message, mayHaveBeenApplied }: StepFailedError) {
  return { message, mayHaveBeenApplied }
}

/**
 * Returns a function that makes an attempt of the first step of a run of `job`. It acts as a worker that the owner
 * cannot reach: it is never aborted, and never reports. The function resolves to whether the attempt has succeeded.
 */
export async function zombieOf({ db }: Scenario['cluster'], run: Run<unknown, never>) {
  const { startedAt } = await run.describe()
  const job = {
    type: 'job',
    shard: 0,
    id: run.id,
    jobId: { startedAt, node: 1, jobNumber: 1, execution: 0 },
  } as JobSpec
  return (body: (tx: Transaction) => unknown = transfer): Promise<boolean> => {
    const { handler } = transactionTask({ app: 'test' } as JobHost, taskDefinitionOf('pay', {}, body as Handler), job)
    const attempt = handler({ db, signal: new AbortController().signal }) as Promise<unknown>
    return attempt.then(
      () => true,
      () => false,
    )
  }
}
