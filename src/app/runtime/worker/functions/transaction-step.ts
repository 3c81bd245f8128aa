/**
 * The worker's side of `ctx.transaction`, a step whose writes commit at most once (decision 0083).
 *
 * The transaction commits only if the intent row exists. From its result row, a later attempt, or the run itself,
 * learns that it has committed.
 *
 * The keys of both rows contain the run's start time and the step's number, neither of which is reused.
 */
import { outsideTransaction } from '../../../../client/transactions/callback-scope.js'
import type { Transaction } from '../../../../client/transactions/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { Handler } from '../../../model/entity/definition.js'
import { BuiltInGuard } from '../../../model/entity/isolation/built-ins.js'
import { encode } from '../../../model/entity/values/values.js'
import type { TaskDefinition } from '../../../model/workflow/api/task.js'
import type { TaskContext } from '../../../model/workflow/api/task-types.js'
import { intentKey } from '../../../model/workflow/effects/intents.js'
import { cloneRunValue } from '../../../model/workflow/rows/large-values.js'
import type { SizedValue } from '../../../model/workflow/state/step.js'
import { UnstorableResultError } from '../../base/isolation.js'
import type { JobSpec } from '../../base/messages.js'
import { toRunValue, valueScopeOf } from '../../storage/values/run-values.js'
import { checkForSharing } from '../call-task.js'
import { CommittedResult, type JobHost, unstorableMessage } from '../task-job.js'

/** Returns a task that runs the handler of `step` as the callback of a transaction, unless that has committed before. */
export function transactionTask(host: JobHost, step: TaskDefinition, job: JobSpec): TaskDefinition {
  const { type, shard, id, jobId } = job
  const intentId = { run: { shard: { app: host.app, type, number: shard }, id }, ...jobId }
  const resultKey = intentKey(intentId, 'result')

  async function runOnce(tx: Transaction, context: TaskContext): Promise<SizedValue> {
    // The commit validates these reads, so it fails if the step has ended or another worker has committed since.
    const [intent, earlier] = await tx.getMany([intentKey(intentId, 'intent'), resultKey])
    if (earlier !== undefined) return earlier as SizedValue
    if (intent === undefined) throw new HoldfastError('CANCELLED', 'the step has ended, so nothing was written')
    const value = await callBody(step.handler, tx)
    const { pending, ...result } = storableResult(value, context, job)
    // A large result is stored apart before the commit, and the result row holds a reference to it.
    if (pending !== undefined) await outsideTransaction(() => host.values.store(pending, () => !context.signal.aborted))
    tx.put(resultKey, encode(result), { codec: 'msgpack', raw: true })
    return result
  }

  async function handler(context: TaskContext): Promise<CommittedResult> {
    const options = { timeout: step.timeoutMs, reserveFor: step.reserveForMs, signal: context.signal }
    return new CommittedResult(await context.db.transaction((tx) => runOnce(tx, context), options))
  }

  return { ...step, handler: handler as Handler }
}

/**
 * Calls the body, and throws if it has changed a built-in object such as `Object.prototype`. The whole attempt is
 * checked for that too, but only after the transaction has committed.
 */
async function callBody(body: Handler, tx: Transaction): Promise<unknown> {
  const guard = new BuiltInGuard()
  try {
    const result = body(tx)
    guard.check()
    return await result
  } finally {
    guard.close()
  }
}

/** Copies the value, so that the function receives what was committed even if the body's code changes it later. */
function storableResult(value: unknown, context: TaskContext, job: JobSpec): ReturnType<typeof toRunValue> {
  checkForSharing(context, value)
  try {
    const result = toRunValue('the result', value, () => valueScopeOf(job))
    return { ...result, value: cloneRunValue(result.value) }
  } catch (error) {
    throw new UnstorableResultError(unstorableMessage(error))
  }
}
