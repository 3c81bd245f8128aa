/**
 * Does the I/O that must precede the start of a run with a large input. The command that starts the run is synchronous,
 * and cannot load it.
 *
 * This loads the input, builds the run's graph from it, and stores the large values in that graph. Values are stored
 * under a scope, a key prefix that tells which run needs them.
 */

import { Buffer } from 'node:buffer'
import { errorCatalogue, HoldfastError } from '../../../../common/base/errors.js'
import type { Call } from '../../../model/entity/machine.js'
import { entityName } from '../../../model/entity/rows.js'
import { decode, decodeArguments } from '../../../model/entity/values/values.js'
import type { BuiltGraph } from '../../../model/workflow/commands/commands.js'
import type { PreparedStart } from '../../../model/workflow/commands/large-start.js'
import { runCommands } from '../../../model/workflow/commands/protocol.js'
import { workflowOf } from '../../../model/workflow/definitions/definition.js'
import { isEdge, type StepInput } from '../../../model/workflow/graphs/graph.js'
import {
  COLLECTED_BYTES_MAX,
  encodeRunValue,
  exceedsLimit,
  INLINE_INPUT_BYTES_MAX,
  INPUT_SCOPE,
  isLargeValue,
  LARGE_VALUE_BYTES_MAX,
  type LargeValue,
  STORED_BYTES_MIN,
  scopeOf,
  type ValueKey,
} from '../../../model/workflow/rows/large-values.js'
import { itemCauseOf, occurrencesIn } from '../../../model/workflow/state/causes.js'
import { hashOfBytes } from '../../../model/workflow/state/digest.js'
import { isStart } from '../../base/replacing-calls.js'
import type { Activation } from '../../owner/activation.js'
import type { RunValues } from '../../storage/values/run-values.js'
import { type PendingValue, pendingValue } from '../../storage/values/storage.js'

/** The values that stay in the graph get equal shares of this size. A value that exceeds its share is stored apart. */
const GRAPH_VALUES_BYTES_TARGET = 64 * 1024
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
export async function prepareStart(values: RunValues, activation: Activation, call: Call): Promise<PreparedStart> {
  const args = decodeArguments(call.args)
  const reference = inputOf(args) as LargeValue
  const child = call.name === 'startChild' ? (runCommands.startChild.parse(args).options ?? {}) : undefined
  const { key, shard } = activation
  const build = (input: unknown) => {
    const invocation = { handler: `the command ${call.name}`, input: call.args }
    return activation.guard.runUnlessQuarantined(
      () => workflowOf(shard.definition).largeStarts.build(input, child),
      invocation,
    )
  }
  try {
    const scope = child?.parentScope
      ? scopeOf(entityName(key), { startedAt: 0, parentScope: child.parentScope })
      : inputScopeOf(activation, reference)
    return await values.useShared(reference, scope, async (bytes, list) => {
      const graph = new GraphValues(scope)
      const value = decode(bytes)
      const input = graph.addInput(reference, value, bytes, child !== undefined)
      const built = graph.addGraph(build(value))
      await Promise.all(graph.pending.map((pending) => values.storage.store(pending)))
      if (child?.mapCause === undefined || list === undefined) return { input, built }
      const occurrence = occurrencesIn(list, hashOfBytes)[reference.$largeValue.item!]!
      return { input, built: { ...built, inheritedCause: itemCauseOf(child.mapCause, occurrence) } }
    })
  } catch (error) {
    const isStoreFailure =
      error instanceof HoldfastError && (error.code === 'CANCELLED' || errorCatalogue[error.code].retry !== 'never')
    if (isStoreFailure) throw error
    return { error }
  }
}

/**
 * Returns the scope of a run without a parent, which is the key of its input. Such a run accepts only a whole value
 * that was uploaded for its own id, because any other value could be deleted while the run needs it.
 */
function inputScopeOf({ key: run }: Activation, { $largeValue: { key, item, isPaged } }: LargeValue): ValueKey {
  const scope = [run.shard.type, run.id, INPUT_SCOPE, key[3]!]
  if (item === undefined && isPaged === undefined && scope.every((element, at) => element === key[at])) return scope
  const problem = 'the input is a reference to a large value of another run'
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; pass the value itself to app.start`)
}

/** Replaces the large values of a run that is about to start with references. Equal values are stored once. */
class GraphValues {
  readonly pending: PendingValue[] = []
  readonly #scope: ValueKey
  readonly #references = new Map<string, LargeValue>()

  constructor(scope: ValueKey) {
    this.#scope = scope
  }

  /**
   * Returns the input as the run will hold it: the value itself for a child's small input, and otherwise a reference.
   */
  addInput(reference: LargeValue, value: unknown, bytes: Uint8Array, isChild: boolean): unknown {
    if (isChild && bytes.length <= INLINE_INPUT_BYTES_MAX && !isLargeValue(value)) return value
    // The input is one item of a stored list. It gets its own copy, so that the child need not load the whole list
    // again.
    if (reference.$largeValue.item !== undefined) return this.#referenceTo(value, bytes, COLLECTED_BYTES_MAX)
    this.#references.set(hashOfBytes(bytes), reference)
    return reference
  }

  addGraph(built: BuiltGraph): BuiltGraph {
    const { nodes, result } = built.graph
    const count = 1 + nodes.reduce((sum, { inputs }) => sum + inputs.length, 0)
    const inlineBytesMax = Math.max(STORED_BYTES_MIN, GRAPH_VALUES_BYTES_TARGET / count)
    const replace = (input: StepInput): StepInput => {
      if (isEdge(input)) return input
      const bytes = encodeRunValue('a value in the graph', input.value, COLLECTED_BYTES_MAX)
      if (bytes.length <= inlineBytesMax && !isLargeValue(input.value)) return input
      return { value: this.#referenceTo(input.value, bytes, LARGE_VALUE_BYTES_MAX) }
    }
    // The arguments of an entity's command stay, because they go into its message, and an entity cannot load a value.
    const replaced = nodes.map((step) =>
      step.type === 'command' ? step : { ...step, inputs: step.inputs.map(replace) },
    )
    return { ...built, graph: { ...built.graph, nodes: replaced, result: replace(result) } }
  }

  #referenceTo(value: unknown, bytes: Uint8Array, bytesMax: number): LargeValue {
    const hash = hashOfBytes(bytes)
    const known = this.#references.get(hash)
    if (known !== undefined) return known
    if (bytes.length > bytesMax) throw exceedsLimit('a value in the graph', bytes.length, bytesMax)
    const pending = pendingValue(this.#scope, value, bytes, hash)
    this.pending.push(pending)
    this.#references.set(hash, pending.reference)
    return pending.reference
  }
}
