import { endRun, SCHEDULER } from '../../../model/schedule/scheduler.js'
import type { SchedulerContext, SchedulerState } from '../../../model/schedule/state.js'
import type { ShardDriver } from '../../owner/activation.js'
import type { Shard } from '../../owner/shard.js'
import { isOutdatedRun } from '../runs/outdated-runs.js'

const OUTDATED = 'it was started by an earlier release of Holdfast, and cannot be continued'

/** Stops waiting for the runs of an earlier format, which would block their schedules for ever. */
export class SchedulerDriver implements ShardDriver {
  readonly #shard: Shard

  constructor(shard: Shard) {
    this.#shard = shard
  }

  start(): void {
    if (this.#shard.fence.summary.lastCommitAt > 0) this.#endOutdatedRuns().catch(this.#shard.end)
  }

  stop(): void {}

  onChange(): void {}

  async #endOutdatedRuns(): Promise<void> {
    const { machine } = await this.#shard.load(SCHEDULER.id)
    if (machine === null) return
    const { schedules } = machine.state as SchedulerState
    const starts = [...machine.pending.messages.values()].filter(({ name }) => name === 'startChild')
    const starting = new Set(starts.map(({ to }) => to))
    for (const run of [...schedules.values()].flatMap(({ running }) => running)) {
      if (!(await isOutdatedRun(this.#shard, run, { mayBeStarting: starting.has(run.id) }))) continue
      const activation = await this.#shard.load(SCHEDULER.id)
      activation.step((ctx: SchedulerContext) => endRun(ctx, `${run.workflow}/${run.id}`, 'failed', OUTDATED))
    }
  }
}
