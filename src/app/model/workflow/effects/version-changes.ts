/**
 * Decides when the run of a workflow function moves to the newest version that its host has (decision 0187). Code must
 * never get a value that was meant for another version, so the run's input and its inbox must both carry over.
 */

import type { EntityDefinition } from '../../entity/definition.js'
import { isEqualValue } from '../../entity/equality.js'
import { isTask, type TaskDefinition } from '../api/task.js'
import type { ContinuedEvent } from '../reducers/function-reducers.js'
import { nextMatch } from '../reducers/inbox.js'
import { isLargeValue } from '../rows/large-values.js'
import { parseMessage, parseValue } from '../state/parsing.js'
import { type FunctionRun, functionNodeOf, isFinished, type QueuedSignal, sentDataOf } from '../state/run.js'

type Code = Omit<ContinuedEvent, 'at'>
type HostedFunction = EntityDefinition & Required<TaskDefinition> & { readonly workflowVersion: number }

export function codeForNextRound(hosted: EntityDefinition, run: FunctionRun): Code {
  const { version } = run
  const same = { version, target: functionNodeOf(run).spec.target }
  const hasMovedBefore = run.function.inputVersion !== undefined
  return takeOver(hosted, run, version) ?? (hasMovedBefore ? { ...same, inputVersion: version } : same)
}

/**
 * Returns other code for a round that has failed to take its first turn, or null. The run may have continued into a
 * version that has a bug, and would otherwise need that version even after a rollback.
 */
export function versionChangeOf(hosted: EntityDefinition, run: FunctionRun): Code | null {
  const { round, entries, phase, job, inputVersion = run.version } = run.function
  if (entries > 0 || job !== undefined || phase.name !== 'active' || isFinished(run.status)) return null
  const { failures, hasNoWorker } = functionNodeOf(run)
  if (failures === 0 && !hasNoWorker) return null
  return round > 0 ? takeOver(hosted, run, inputVersion) : startAfterRollback(hosted, run)
}

/** Returns a warning if only its inbox keeps the run from a newer version. */
export function heldBackWarning(hosted: EntityDefinition, run: FunctionRun): string | undefined {
  if (!isFunction(hosted) || hosted.workflowVersion <= run.version) return undefined
  const message = hosted.inputMigrations.accepts(run.version) ? findUnfitMessage(hosted, run) : undefined
  // A message that has a wait or a handler is about to be read.
  if (message === undefined || message === nextMatch(run)?.signal) return undefined
  return `the run stays on version ${run.version} until it has read ${message.name}, which version ${hosted.workflowVersion} does not parse into the same value`
}

function takeOver(hosted: EntityDefinition, run: FunctionRun, inputVersion: number): Code | null {
  if (!isFunction(hosted) || hosted.workflowVersion === run.version) return null
  if (!hosted.inputMigrations.accepts(inputVersion) || findUnfitMessage(hosted, run)) return null
  return { version: hosted.workflowVersion, target: hosted.id, inputVersion }
}

/** The run becomes like one that was started after the rollback. A child stays, because its parent has chosen its version. */
function startAfterRollback(hosted: EntityDefinition, run: FunctionRun): Code | null {
  if (!isFunction(hosted) || hosted.workflowVersion >= run.version || run.parent !== undefined) return null
  const schema = hosted.runSchemas.input
  if ((schema !== undefined && isLargeValue(run.input)) || findUnfitMessage(hosted, run)) return null
  try {
    const inputs = schema === undefined ? [] : [{ value: parseValue('the input', schema, run.input) }]
    return { version: hosted.workflowVersion, target: hosted.id, inputs }
  } catch {
    return null
  }
}

/** Returns a message of the inbox that this version would have rejected, or parsed into another value. */
function findUnfitMessage({ type, runSchemas }: HostedFunction, run: FunctionRun): QueuedSignal | undefined {
  return run.function.signals.find((signal) => {
    try {
      const { value } = parseMessage(type, runSchemas, { ...signal, data: sentDataOf(signal) })
      return !isEqualValue(value, signal.value)
    } catch {
      return true
    }
  })
}

/** A deploy may have turned the workflow into a graph. */
function isFunction(hosted: EntityDefinition): hosted is HostedFunction {
  return isTask(hosted) && hosted.isDurable === true
}
