import { messageOf } from '../../../model/entity/calls/outcome.js'
import { type EntityKey, entityName } from '../../../model/entity/rows.js'
import { withEffects } from '../../../model/workflow/effects/effects.js'
import { intentKey } from '../../../model/workflow/effects/intents.js'
import { stepOfJob } from '../../../model/workflow/jobs/jobs.js'
import type { RunContext } from '../../../model/workflow/reducers/context.js'
import { isLargeValue, STORED_BYTES_MIN, scopeOf } from '../../../model/workflow/rows/large-values.js'
import { type RunEntityState, type RunState, stepAt } from '../../../model/workflow/state/run.js'
import { sizeLimitError } from '../../../model/workflow/state/sizes.js'
import { awaitsResolution } from '../../../model/workflow/state/status.js'
import type { SizedValue } from '../../../model/workflow/state/step.js'
import { indexOf } from '../../../model/workflow/state/step-index.js'
import type { Activation } from '../../owner/activation.js'
import { loggerFor } from '../../owner/log-messages.js'
import type { Shard } from '../../owner/shard.js'
import { toRunValue } from '../../storage/values/run-values.js'
import type { ValueWriter } from '../../storage/values/writer.js'

const RETRY_DELAY_MS = 1_000

/** An attempt of a transaction step that has ended without a result. */
interface Attempt {
  readonly run: EntityKey
  readonly startedAt: number
  readonly node: number
  readonly jobNumber: number
}

/**
 * Finds out whether a `ctx.transaction` step has committed, when its attempt has ended without a result, as in a crash
 * of its worker (decision 0083).
 *
 * The step's transaction commits only while the run keeps an intent row, and it writes a result row. The run deletes
 * the intent row when the attempt ends. From then on nothing can commit, so the result row exists exactly if the
 * transaction has committed. Reading it takes no user code, so this works even if the workflow's function is gone.
 */
export class TransactionResolver {
  readonly #shard: Shard
  readonly #storage: ValueWriter
  /** The ids of the runs in which a step is being resolved. */
  readonly #active = new Set<string>()

  constructor(shard: Shard, storage: ValueWriter) {
    this.#shard = shard
    this.#storage = storage
  }

  /** Starts to resolve a step of the run that needs it. A run's steps are resolved one at a time. */
  onChange({ key }: Activation, run: RunState): void {
    const step = this.#active.has(key.id) ? undefined : indexOf(run).find('awaitingResolution')
    if (step === undefined) return
    this.#active.add(key.id)
    const attempt = { run: key, startedAt: run.startedAt, node: step.number, jobNumber: step.jobNumber }
    this.#resolveAndContinue(attempt).catch(this.#shard.end)
  }

  async #resolveAndContinue(attempt: Attempt): Promise<void> {
    const shard = this.#shard
    const { clock } = shard.host.ports
    try {
      await this.#resolve(attempt)
    } catch (error) {
      loggerFor(shard, attempt.run.id).log(
        'warn',
        `the outcome of a transaction of ${entityName(attempt.run)} is not known yet: ${messageOf(error)}`,
      )
      await new Promise<void>((resolve) => clock.setTimer(RETRY_DELAY_MS, resolve))
    }
    const activation = await shard.load(attempt.run.id)
    this.#active.delete(attempt.run.id)
    const run = runOf(activation)
    if (run !== undefined) this.onChange(activation, run)
  }

  async #resolve(attempt: Attempt): Promise<void> {
    const shard = this.#shard
    // Until the deletion of the intent row is committed, the transaction could still commit after the read.
    await shard.commits.flushed()
    const found = await shard.fetch(() => shard.host.ports.db.get<SizedValue>(intentKey(attempt, 'result')))
    const result = found && (await this.#fitIntoRun(attempt, found))
    const activation = await shard.load(attempt.run.id)
    if (!isUnresolved(runOf(activation), attempt)) return
    const record = (ctx: RunContext) => {
      const event = { at: ctx.nowMs, node: attempt.node }
      if (result === undefined) ctx.emit('rolledBack', event)
      else ctx.emit('completed', { ...event, ...result })
    }
    if (!activation.transition((ctx: RunContext) => withEffects(ctx, () => record(ctx))))
      throw new Error('the run cannot commit now')
  }

  /**
   * A step that has committed must complete. So if the run has no room for its result, this stores the result apart,
   * and returns a reference. A result that is tiny, or is a reference already, stays as it is.
   */
  async #fitIntoRun(attempt: Attempt, result: SizedValue): Promise<SizedValue> {
    const run = runOf(await this.#shard.load(attempt.run.id))
    if (
      run === undefined ||
      !isUnresolved(run, attempt) ||
      result.bytes <= STORED_BYTES_MIN ||
      isLargeValue(result.value)
    )
      return result
    if (sizeLimitError(run, stepAt(run, attempt.node), result.bytes) === null) return result
    const scope = () => scopeOf(entityName(attempt.run), run)
    const { pending, ...reference } = toRunValue('the result', result.value, scope, { inlineBytesMax: 0 })
    await this.#storage.store(pending!)
    return reference
  }
}

/** Whether the step still waits for the resolution of this very attempt. What was read says nothing of a later one. */
function isUnresolved(run: RunState | undefined, { startedAt, node, jobNumber }: Attempt): boolean {
  const step = stepOfJob(run, { startedAt, node })
  return step !== undefined && awaitsResolution(step) && step.jobNumber === jobNumber
}

function runOf({ machine }: Activation): RunState | undefined {
  return (machine?.state as RunEntityState | undefined)?.run
}
