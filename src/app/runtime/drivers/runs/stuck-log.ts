import { entityName } from '../../../model/entity/rows.js'
import type { RunState } from '../../../model/workflow/state/run.js'
import { describeCause, stuckReportOf } from '../../../model/workflow/steps/stuck.js'
import type { Activation } from '../../owner/activation.js'
import { loggerFor } from '../../owner/log-messages.js'

/** The runs in memory that were stuck after their last change. */
const stuckRuns = new WeakSet<Activation>()

/** Logs a warning when a run gets stuck. Loading such a run logs nothing, and neither do its ancestors. */
export function logIfNewlyStuck(
  activation: Activation,
  run: RunState | undefined,
  { isLoaded }: { readonly isLoaded: boolean },
): void {
  if (run?.status !== 'stuck') {
    stuckRuns.delete(activation)
    return
  }
  const isNew = !isLoaded && !stuckRuns.has(activation)
  stuckRuns.add(activation)
  if (!isNew) return
  const name = entityName(activation.key)
  const cause = stuckReportOf(name, run)?.cause
  if (cause === undefined || `${cause.workflow}/${cause.id}` !== name) return
  const advice = `see how to repair it with holdfast workflow describe ${name}`
  loggerFor(activation.shard, activation.key.id).log('warn', `${describeCause(cause)}; ${advice}`)
}
