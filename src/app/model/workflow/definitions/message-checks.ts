/**
 * Checks what an entity or a consumer sends to a run against the run's fixed limits. These senders get no
 * reply, so a message that the run must refuse would become a dead letter after its sender has committed. A workflow needs
 * none of this, because such a message fails its step.
 *
 * Schemas stay with the receiver, because the sender's code may be older. The run's owner could store a large input
 * apart, as a caller does, but that would only raise the limit to the size of a commit. A stub without the workflow's
 * schema or steps measures too little.
 */

import { expectNoExtraArguments, invalidArgument, ONE_VALUE } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { expectCaller, expectId, expectName } from '../../entity/definition.js'
import type { MessageContent } from '../../entity/rows.js'
import { expectPriority } from '../../limit/priority.js'
import { expectRunOptions } from '../api/start-options.js'
import type { RunOptions } from '../api/types.js'
import { UNREAD_MAX } from '../commands/function-signals.js'
import { CHILD_ID_PREFIX, type Graph } from '../graphs/graph.js'
import { encodeRunValue, expectNoReference, INLINE_INPUT_BYTES_MAX } from '../rows/large-values.js'
import { permitBytesOf } from '../state/permit-state.js'
import { VALUES_BYTES_MAX } from '../state/run.js'
import { storedBytesOf } from '../state/sizes.js'

/** The rest of a run's room is left for what only its host knows, such as the versions of the app's tasks. */
const SENT_BYTES_MAX = VALUES_BYTES_MAX - 12 * 1024
const BUCKET_ADVICE = 'keep the data in a bucket (db.bucket) or in an entity, and send its key'

/** What a sender's definition says about the workflow. */
export interface ReceivingWorkflow {
  readonly isFunction: boolean
  graphOf(input: unknown): Graph
}

/**
 * Implements `EntityDefinition.expectDeliverable`. The commands `start` and `signal` have further parameters and forms for
 * the SDK's own use, and a user's extra argument would silently be taken for one of them.
 */
export function expectDeliverable(workflow: ReceivingWorkflow, message: MessageContent): void {
  const { type, name, args } = message
  if (name === 'update') {
    const problem = `ctx.send cannot send an update to ${type}, because a message gets no answer`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; send a signal`)
  }
  if (name !== 'start' && name !== 'signal') return
  expectNoExtraArguments(`ctx.send(…).${name}`, args.slice(2), ONE_VALUE)
  if (name === 'start') expectStart(workflow, message)
  else expectSignal(workflow, type, { name: args[0], data: args[1] })
}

function expectStart(workflow: ReceivingWorkflow, { type, to, args: [input, options] }: MessageContent): void {
  if (to.startsWith(CHILD_ID_PREFIX))
    throw invalidArgument('the id of the run', to, `an id that does not start with ${CHILD_ID_PREFIX}`)
  expectRunOptions(options)
  const { fairnessKey = '', priority, owner = null, withSignal }: RunOptions = options ?? {}
  if (fairnessKey !== '') expectId('fairnessKey', fairnessKey)
  if (owner !== null) expectCaller(owner)
  expectPriority(priority)
  expectNoReference('the input', input)
  const signalBytes = withSignal === undefined ? 0 : expectSignal(workflow, type, withSignal)
  const inputBytes = encodeRunValue('the input', input).length
  const bytes = startBytesOf(workflow, { input, inputBytes, fairnessKey }) + (workflow.isFunction ? 0 : signalBytes)
  if (bytes <= SENT_BYTES_MAX) return
  const problem = `the start of ${type}/${to} has an input of ${inputBytes} bytes, and would take ${bytes} in its run`
  const limit = `a message can start a run with at most ${SENT_BYTES_MAX}, including the copies that its steps get`
  throw new HoldfastError('TOO_LARGE', `${problem}, but ${limit}; ${BUCKET_ADVICE}`)
}

/**
 * Returns how much of its run a start takes. A caller stores a large input apart, which a synchronous handler cannot do.
 * The run then holds it once more for each step that takes it, and only the graph tells how many those are.
 */
function startBytesOf(
  workflow: ReceivingWorkflow,
  { input, inputBytes, fairnessKey }: { input: unknown; inputBytes: number; fairnessKey: string },
): number {
  const graph = inputBytes > INLINE_INPUT_BYTES_MAX ? maybeGraphOf(workflow, input) : undefined
  // Without the graph, the input is nested as deeply as the argument of a step, so that its depth is checked too.
  if (graph === undefined) return storedBytesOf('the input', [{ nodes: [{ inputs: [{ value: input }] }] }])
  const permitBytes = graph.nodes.reduce((sum, spec) => sum + permitBytesOf(spec, fairnessKey), 0)
  return storedBytesOf('the input', [graph, input]) + permitBytes
}

function maybeGraphOf(workflow: ReceivingWorkflow, input: unknown): Graph | undefined {
  try {
    return workflow.graphOf(input)
  } catch {
    // What the workflow's own code refuses is for the run's host to decide, whose code may differ from the sender's.
    return undefined
  }
}

/** Returns the size of the signal. */
function expectSignal(workflow: ReceivingWorkflow, type: string, signal: { name: unknown; data?: unknown }): number {
  const { name, data } = signal
  expectName('the name of the signal', name)
  const what = `the signal ${name}`
  expectNoReference(what, data)
  // This fails if the data cannot be stored, which the measurement below takes for granted.
  encodeRunValue(what, data)
  const bytes = storedBytesOf(what, [name, data])
  const bytesMax = workflow.isFunction ? UNREAD_MAX.bytes : SENT_BYTES_MAX
  if (bytes <= bytesMax) return bytes
  const problem = `${what} takes ${bytes} bytes, but a run of ${type} has room for at most ${bytesMax}`
  throw new HoldfastError('TOO_LARGE', `${problem}; ${BUCKET_ADVICE}`)
}
