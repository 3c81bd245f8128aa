/**
 * Does the I/O that must precede the start of a run with a large input. The command that starts the run is synchronous,
 * and cannot load it.
 */

import { Buffer } from 'node:buffer'
import type { Call } from '../../../model/entity/machine.js'
import { decodeArguments } from '../../../model/entity/values/values.js'
import type { PreparedStart } from '../../../model/workflow/commands/large-start.js'
import { runCommands } from '../../../model/workflow/commands/protocol.js'
import { workflowOf } from '../../../model/workflow/definitions/definition.js'
import { isLargeValue, type LargeValue } from '../../../model/workflow/rows/large-values.js'
import { formatOfNewRun } from '../../../model/workflow/rows/run-format.js'
import { keepsRulesOf09, type RunState } from '../../../model/workflow/state/run.js'
import { newRunOf } from '../../base/new-runs.js'
import { isStart } from '../../base/replacing-calls.js'
import type { Activation } from '../../owner/activation.js'
import { buildFromLargeInput, isStoreFailure } from '../../storage/values/large-input.js'
import type { RunValues } from '../../storage/values/run-values.js'

const REFERENCE_TAG = Buffer.from('$largeValue')

/**
 * Whether a call starts a run with a `LargeValue` as its input. It checks a few bytes first, so that ordinary starts
 * need not be decoded.
 */
export function isLargeStart(call: Call): boolean {
  if (!isStart(call)) return false
  const { args } = call
  // In MessagePack, such arguments begin with three one-byte headers (of the argument list, the reference and its only
  // key), followed by the tag.
  if (REFERENCE_TAG.compare(args, Math.min(3, args.length), Math.min(3 + REFERENCE_TAG.length, args.length)) !== 0)
    return false
  return isLargeValue(inputOf(decodeArguments(args)))
}

/** All three commands that start a run have the input in the same position. */
function inputOf(args: readonly unknown[]): unknown {
  return runCommands.start.parse(args).input
}

/**
 * Returns the input and the graph for the start, or the error with which the start must fail.
 *
 * @throws HoldfastError if the store has failed, and the call should be retried.
 */
export async function prepareStart(
  values: RunValues,
  activation: Activation,
  { call, current }: { call: Call; current: RunState | undefined },
): Promise<PreparedStart> {
  const reference = inputOf(decodeArguments(call.args)) as LargeValue
  const { version, child, isFromRun, isParsed = false } = newRunOf(call, current) ?? {}
  const { key, shard } = activation
  const build = (input: unknown) => {
    const invocation = { handler: `the command ${call.name}`, input: call.args }
    return activation.guard.runUnlessQuarantined(
      () => workflowOf(shard.definition).largeStarts.build(input, { version, child, isParsed }),
      invocation,
    )
  }
  const isNew = keepsRulesOf09(formatOfNewRun(shard.definition, isFromRun ? child : undefined))
  const start = { type: key.shard.type, id: key.id, reference, child, keepsRulesOf09: isNew }
  try {
    return await buildFromLargeInput(values, start, build)
  } catch (error) {
    if (isStoreFailure(error)) throw error
    return { error }
  }
}
