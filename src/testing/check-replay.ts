import { isTask } from '../app/model/workflow/api/task.js'
import type { Journal, Workflow } from '../app/model/workflow/api/types.js'
import { workflowOf } from '../app/model/workflow/definitions/definition.js'
import { journalFrom } from '../app/model/workflow/rows/journal-file.js'
import { differenceIn } from '../app/runtime/worker/functions/divergence.js'
import { faultError } from '../app/runtime/worker/functions/execution.js'
import { callFor, replay } from '../app/runtime/worker/functions/replay.js'
import { invalidArgument } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'

/**
 * Checks that a workflow function can continue a recorded run. It needs no cluster, and runs no step.
 *
 * `journal` is the result of `run.journal()`, or the output of `holdfast workflow journal`, as text or as parsed JSON.
 *
 * @example
 * ```ts
 * const remind = workflow('remind', (ctx) => ctx.sleep('wait', '3d'))
 * await checkReplay(remind, await readFile('test/fixtures/remind.json', 'utf8'))
 * ```
 * @throws Error with the name `DivergenceError` if the code asks for other steps than the journal has, or lacks a patch
 * that the run has taken. The message shows the difference. HoldfastError `INVALID_ARGUMENT` if the journal is of another function or version.
 */
export async function checkReplay<Input, Result, Signals>(
  definition: Workflow<Input, Result, Signals>,
  journal: Journal | string | { readonly format: string },
): Promise<void> {
  if (!isTask(definition) || !definition.isWorkflowFunction)
    throw invalidArgument('the definition', definition, 'a workflow function, since graphs are never replayed')
  const recorded = journalFrom(journal)
  if (recorded === null)
    throw invalidArgument(
      'the journal',
      journal,
      'the result of run.journal() or the output of holdfast workflow journal',
    )
  expectSameFunction(definition, recorded)
  const { fault, patches } = await replay(callFor(definition, recorded), recorded.turns, async () => {})
  const reason = patches.reasonToDecline()
  if (reason !== undefined) throw faultError('DivergenceError', `${recorded.workflow}/${recorded.id}: ${reason}`)
  if (fault === null) return
  const difference = differenceIn(fault)
  // Any other message has its own advice.
  const isAboutSteps = difference !== (fault.error as Error).message
  const advice = isAboutSteps ? "; guard the change with ctx.patched, or raise the function's version" : ''
  throw faultError('DivergenceError', `${recorded.workflow}/${recorded.id}: ${difference}${advice}`)
}

function expectSameFunction(definition: unknown, { workflow, version }: Journal): void {
  const { type, workflowVersion } = workflowOf(definition)
  if (type === workflow && workflowVersion === version) return
  const problem = `the journal is of version ${version} of ${workflow}, but the function is version ${workflowVersion} of ${type}`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; a run uses only its own version, so record a new journal`)
}
