/**
 * Loads the large input of a new run, builds the run's graph from it, and stores the large values in that graph. Values
 * are stored under a scope, a key prefix that tells which run needs them.
 */

import { errorCatalogue, HoldfastError } from '../../../../common/base/errors.js'
import { droppedFieldsOf } from '../../../model/entity/values/dropped-fields.js'
import { decode } from '../../../model/entity/values/values.js'
import { type Graph, isEdge, type StepInput } from '../../../model/workflow/graphs/graph.js'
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
import type { ChildOptions } from '../../../model/workflow/state/child-protocol.js'
import { hashOfBytes } from '../../../model/workflow/state/digest.js'
import { hashInAnyOrder, withSortedHash } from '../../../model/workflow/state/sent-input.js'
import type { RunValues } from './run-values.js'
import { type PendingValue, pendingValue } from './storage.js'

/** The values that stay in the graph get equal shares of this size. A value that exceeds its share is stored apart. */
const GRAPH_VALUES_BYTES_TARGET = 64 * 1024

interface LargeStart {
  readonly type: string
  readonly id: string
  readonly reference: LargeValue
  /** Given for a child run. */
  readonly child: ChildOptions | undefined
  readonly keepsRulesOf09: boolean
}

/** Returns the input in the form that the run holds, and what `build` has made of it, with references in its graph. */
export async function buildFromLargeInput<Built extends { readonly graph: Graph }>(
  values: RunValues,
  start: LargeStart,
  build: (input: unknown) => Built | Promise<Built>,
): Promise<{ input: unknown; built: Built & { readonly inheritedCause?: string | undefined } }> {
  const { type, id, reference, child, keepsRulesOf09 } = start
  const scope = child?.parentScope
    ? scopeOf(`${type}/${id}`, { startedAt: 0, parentScope: child.parentScope })
    : inputScopeOf(start)
  return values.useShared(reference, scope, async (bytes, list) => {
    const graph = new GraphValues(scope, keepsRulesOf09)
    const value = decode(bytes)
    const input = graph.addInput(reference, value, bytes, child !== undefined)
    const whole = graph.addGraph<Built>(await build(value))
    // A child goes on referring to what its parent has sent, which is stored for as long as that parent anyway.
    const parsedInput = keepsRulesOf09 && child === undefined ? graph.addParsedInput(whole.graph, value) : undefined
    const built = isLargeValue(input) ? { ...whole, graph: { ...whole.graph, parsedInput } } : whole
    await Promise.all(graph.pending.map((pending) => values.storage.store(pending)))
    if (child?.mapCause === undefined || list === undefined) return { input, built }
    const hashOf = child.ignoresOrder ? (item: Uint8Array) => hashInAnyOrder(decode(item)) : hashOfBytes
    const occurrence = occurrencesIn(list, hashOf)[reference.$largeValue.item!]!
    return { input, built: { ...built, inheritedCause: itemCauseOf(child.mapCause, occurrence) } }
  })
}

/** Whether a start that has failed with this error should be retried. */
export function isStoreFailure(error: unknown): boolean {
  return error instanceof HoldfastError && (error.code === 'CANCELLED' || errorCatalogue[error.code].retry !== 'never')
}

/**
 * Returns the scope of a run without a parent, which is the key of its input. Such a run accepts only a whole value
 * that was uploaded for its own id, because any other value could be deleted while the run needs it.
 */
function inputScopeOf({ type, id, reference }: LargeStart): ValueKey {
  const { key, item, isPaged } = reference.$largeValue
  const scope = [type, id, INPUT_SCOPE, key[3]!]
  if (item === undefined && isPaged === undefined && scope.every((element, at) => element === key[at])) return scope
  const problem = 'the input is a reference to a large value of another run'
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; pass the value itself to app.start`)
}

/** Replaces the large values of a run that is about to start with references. Equal values are stored once. */
class GraphValues {
  readonly pending: PendingValue[] = []
  readonly #scope: ValueKey
  readonly #keepsRulesOf09: boolean
  readonly #references = new Map<string, LargeValue>()

  constructor(scope: ValueKey, keepsRulesOf09: boolean) {
    this.#scope = scope
    this.#keepsRulesOf09 = keepsRulesOf09
  }

  /**
   * Returns the input as the run will hold it: the value itself for a child's small input, and otherwise a reference.
   */
  addInput(reference: LargeValue, value: unknown, bytes: Uint8Array, isChild: boolean): unknown {
    if (isChild && bytes.length <= INLINE_INPUT_BYTES_MAX && !isLargeValue(value)) return value
    // The input is one item of a stored list. It gets its own copy, so that the child need not load the whole list
    // again.
    if (reference.$largeValue.item !== undefined) return this.#referenceTo(value, bytes, COLLECTED_BYTES_MAX)
    return this.#remember(hashOfBytes(bytes), reference, value)
  }

  /** The result is a reference even if it is small, so that a run that starts over is built in the same way. */
  addParsedInput({ parsedInput }: Graph, sent: unknown): Graph['parsedInput'] {
    if (!parsedInput) return parsedInput
    const { value } = parsedInput
    const bytes = encodeRunValue('the input', value, COLLECTED_BYTES_MAX)
    const hasAllFields = droppedFieldsOf(sent, value) === undefined
    return { value: this.#referenceTo(value, bytes, COLLECTED_BYTES_MAX), hasAllFields }
  }

  addGraph<Built extends { readonly graph: Graph }>(built: Built): Built {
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
    return this.#remember(hash, pending.reference, value)
  }

  #remember(hash: string, stored: LargeValue, value: unknown): LargeValue {
    const reference = this.#keepsRulesOf09 ? withSortedHash(stored, value) : stored
    this.#references.set(hash, reference)
    return reference
  }
}
