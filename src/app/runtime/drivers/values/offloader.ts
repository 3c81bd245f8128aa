import { messageOf } from '../../../model/entity/calls/outcome.js'
import { entityName } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import { isStillHeld, offloadOf, recordOffload, stepToOffload } from '../../../model/workflow/jobs/offloading.js'
import type { RunContext } from '../../../model/workflow/reducers/context.js'
import { encodeRunValue, scopeOf } from '../../../model/workflow/rows/large-values.js'
import type { RunEntityState, RunState } from '../../../model/workflow/state/run.js'
import { withSortedHash } from '../../../model/workflow/state/sent-input.js'
import type { StepState } from '../../../model/workflow/state/step.js'
import type { Activation } from '../../owner/activation.js'
import { loggerFor } from '../../owner/log-messages.js'
import type { Shard } from '../../owner/shard.js'
import { pendingValue } from '../../storage/values/storage.js'
import type { ValueWriter } from '../../storage/values/writer.js'

const RETRY_DELAY_MS = 1_000

/**
 * Makes room in the state of runs that are getting full. To offload a value is to store it in the workflow's bucket of
 * large values, and to keep only a reference in the run. This serves the runs of one shard, one value at a time per
 * run. Further results wait meanwhile, so that they cannot fill the run faster than it is emptied.
 */
export class Offloader {
  readonly #shard: Shard
  readonly #storage: ValueWriter
  /** What waits for each run that is being offloaded. The shard's admission control bounds these requests. */
  readonly #waiting = new Map<string, (() => void)[]>()

  constructor(shard: Shard, storage: ValueWriter) {
    this.#shard = shard
    this.#storage = storage
  }

  onChange(activation: Activation, run: RunState): void {
    const { id } = activation.key
    const step = this.#waiting.has(id) ? undefined : stepToOffload(run)
    if (step === undefined) return
    this.#waiting.set(id, [])
    this.#offload(activation, run, step).catch(this.#shard.end)
  }

  /** If the run is being offloaded, returns true, and calls `resume` when that has ended or failed. */
  maybeWait(id: string, resume: () => void): boolean {
    this.#waiting.get(id)?.push(resume)
    return this.#waiting.has(id)
  }

  async #offload({ key }: Activation, run: RunState, step: StepState): Promise<void> {
    const shard = this.#shard
    const current = offloadOf(run, step)
    const bytes = encodeRunValue('a result', current.value)
    // The decoded copy stays the same while the run goes on changing.
    const offload = { ...current, value: decode(bytes) }
    const pending = pendingValue(scopeOf(entityName(key), run), offload.value, bytes)
    // Wait until the run's current state is stored. The garbage collector deletes the values of runs that it cannot
    // find.
    await new Promise<void>((resolve) => shard.commits.afterCommit(resolve))
    const failure = await this.#storage.store(pending).then(() => null, messageOf)
    if (failure !== null) {
      loggerFor(shard, key.id).log('warn', `a value of ${entityName(key)} could not be stored yet: ${failure}`)
      await this.#pause()
    }
    const activation = await shard.load(key.id)
    const runNow = () => (activation.machine?.state as RunEntityState | undefined)?.run
    if (failure === null && isStillHeld(runNow(), offload)) {
      const reference = withSortedHash(pending.reference, offload.value)
      if (!activation.transition((ctx: RunContext) => recordOffload(ctx, offload, reference))) await this.#pause()
    }
    const waiting = this.#waiting.get(key.id)!
    this.#waiting.delete(key.id)
    const changed = runNow()
    if (changed !== undefined && shard.phase === 'owned') this.onChange(activation, changed)
    for (const resume of waiting) resume()
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#shard.host.ports.clock.setTimer(RETRY_DELAY_MS, resolve))
  }
}
