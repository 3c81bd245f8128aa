/**
 * A value that is too large for a run's state is stored apart, in a bucket, and the run holds a `LargeValue` in its
 * place. The run passes that reference on like any value. Hosts load it wherever user code gets the value.
 *
 * The key of a value is a *scope*, which says who has made it, followed by the hash of its content. All values of a
 * root and of its descendants are under the root's workflow and id, so they outlive the child that made them. There are
 * three kinds of scope:
 *
 * - Made by the root: `[workflow, id, startedAt, round]`. The round is 0 for a graph.
 * - Made by a child: its parent's scope, followed by the child's own `workflow, id, round`. For example, `['order',
 *   'o-1', 1700000000000, 0, 'ship', 's-1', 0]`.
 * - The root's input as it was uploaded and parsed, and the values that were copied from it into the run's graph:
 *   `[workflow, id, 'input', hashOfInput]`.
 *
 * A periodic sweep deletes a value once the innermost existing run of its scope has dropped that round, or none exists.
 * Nothing is counted or copied, so an erased child or a stale worker's upload needs no special case. But a pass reads
 * every run that has large values, which takes hours for a million. A child that is kept longer than its root keeps the
 * values that it has made, and loses a large input.
 */
import { encodeLargeValue } from '../../../../client/data/values.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { ValidationError } from '../../../../common/base/schema.js'
import { decode, encodeWithin } from '../../entity/values/values.js'

const KiB = 1024
const MiB = 1024 * KiB

/** A larger result is stored apart. This is also the size of the largest message between a child and its parent. */
export const INLINE_BYTES_MAX = 256 * KiB
/**
 * A larger input is stored apart. The limit is lower than for a result, because the arguments of the steps usually
 * repeat the input.
 */
export const INLINE_INPUT_BYTES_MAX = 128 * KiB
export const LARGE_VALUE_BYTES_MAX = 32 * MiB
/** The limit on all results of a map together, and on all values in a graph. */
export const COLLECTED_BYTES_MAX = 128 * MiB
/** A smaller value always stays in its run, because its reference would save little. */
export const STORED_BYTES_MIN = 512
/** Takes the place of `startedAt` in the keys of an input, which is stored before its run has started. */
export const INPUT_SCOPE = 'input'

/** The key of a value, or a scope: the beginning that the keys of a run's values share. */
export type ValueKey = readonly (string | number)[]

/** The beginning of every `ValueKey`, which names the topmost run of a tree, and its input or one of its rounds. */
type ValueRoot = { readonly workflow: string; readonly id: string } & (
  | { readonly kind: 'input'; readonly hash: string }
  | { readonly kind: 'round'; readonly startedAt: number; readonly round: number }
)

export function parseValueKey(key: ValueKey): ValueRoot {
  const [workflow, id, startedAt, roundOrHash] = key as [string, string, number | typeof INPUT_SCOPE, unknown]
  if (startedAt === INPUT_SCOPE) return { kind: 'input', workflow, id, hash: roundOrHash as string }
  return { kind: 'round', workflow, id, startedAt, round: roundOrHash as number }
}

export interface LargeValue {
  readonly $largeValue: {
    /** It ends with the hash of the content, so storing a value again gives the same reference. */
    readonly key: ValueKey
    /** The encoded size of everything that loading it reads. */
    readonly bytes: number
    /** Set for an array, so that a map can start a child for each item without loading it. */
    readonly length?: number
    /** What `hashInAnyOrder` gives for the content, so that a cause does not depend on whether that is stored apart. */
    readonly sortedHash?: string
    /** The value consists of the results of a map, and `key` names their last `ResultPage`. */
    readonly isPaged?: true
    /** The hash of those results. */
    readonly pagesHash?: string
    /** The reference stands for this item of the array. Only the input of a child has it. */
    readonly item?: number
  }
}

/** Some results of a map. Pages are linked from the newest to the oldest. A result may itself be a `LargeValue`. */
export interface ResultPage {
  readonly previous: ValueKey | null
  readonly results: readonly (readonly [item: number, value: unknown])[]
}

/** What determines the keys of a run's values. */
export interface ValueOwner {
  readonly startedAt: number
  readonly function?: { readonly round: number } | undefined
  /** The scope that a child's parent had when it started the child. */
  readonly parentScope?: ValueKey | undefined
}

export function isLargeValue(value: unknown): value is LargeValue {
  if (typeof value !== 'object' || value === null || !('$largeValue' in value)) return false
  const { key, bytes } = Object(value.$largeValue)
  return Array.isArray(key) && Number.isSafeInteger(bytes) && bytes >= 0
}

/** Refuses a user's value that a run would take for a reference, and try to load. */
export function expectNoReference(what: string, value: unknown): void {
  if (!isLargeValue(value)) return
  throw new ValidationError(what, [{ path: ['$largeValue'], message: 'is reserved; rename this field' }])
}

/** Returns how the keys of the values that a run makes now begin. `name` is its `workflow/id`. */
export function scopeOf(name: string, { startedAt, parentScope, function: state }: ValueOwner): ValueKey {
  const round = state?.round ?? 0
  const slash = name.indexOf('/')
  const run = [name.slice(0, slash), name.slice(slash + 1)]
  return parentScope === undefined ? [...run, startedAt, round] : [...parentScope, ...run, round]
}

export function scopeOfNextRound(scope: ValueKey): ValueKey {
  const round = scope.at(-1) as number
  return scope.with(-1, round + 1)
}

/** Whether a key is under the same root as `scope`. Any other reference was copied or forged by a caller. */
export function isUnderSameRoot([workflow, id]: ValueKey, [rootWorkflow, rootId]: ValueKey): boolean {
  return workflow === rootWorkflow && id === rootId
}

/** Returns the root run of a key or scope, as `workflow/id`. */
export function rootNameOf([workflow, id]: ValueKey): string {
  return `${workflow}/${id}`
}

/** Returns the length of an array, which may be stored apart, or undefined for any other value. */
export function lengthOf(value: unknown): number | undefined {
  if (Array.isArray(value)) return value.length
  const length = isLargeValue(value) ? value.$largeValue.length : undefined
  return Number.isSafeInteger(length) && length! >= 0 ? length : undefined
}

/** Returns an item of a list. If the list is stored apart, returns a reference to the item, and loads nothing. */
export function itemAt(list: unknown, item: number): unknown {
  if (!isLargeValue(list)) return (list as unknown[])[item]
  const { sortedHash: _, ...stored } = list.$largeValue
  return { $largeValue: { ...stored, item } }
}

/**
 * Encodes a value that user code has produced for a run. `what` names it in errors.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if it cannot be stored, or `TOO_LARGE`.
 */
export function encodeRunValue(what: string, value: unknown, bytesMax = LARGE_VALUE_BYTES_MAX): Uint8Array {
  const tooLarge = (size: string) => exceedsLimit(what, size, bytesMax)
  return encodeWithin(what, value, { bytesMax, tooLarge }, encodeLargeOrUndefined)
}

function encodeLargeOrUndefined(value: unknown, bytesMax?: number): Uint8Array {
  if (value !== undefined) return encodeLargeValue(value, 'msgpack', bytesMax)
  // The encoder accepts undefined only inside another value, so wrap it in an array, and drop the array's one-byte
  // header.
  return encodeLargeValue([value], 'msgpack').subarray(1)
}

/** Deep-copies a value that a run has stored, or that `encodeRunValue` has accepted. */
export function cloneRunValue<T>(value: T): T {
  return typeof value === 'object' ? decode(encodeRunValue('the value', value, COLLECTED_BYTES_MAX)) : value
}

/** `size` is a number of bytes, or the text from a `SizeLimit`. */
export function exceedsLimit(what: string, size: number | string, bytesMax: number): HoldfastError {
  const taken = typeof size === 'number' ? `${size} bytes` : size
  const advice = 'keep it in a bucket (db.bucket) or elsewhere, and pass its key'
  return new HoldfastError('TOO_LARGE', `${what} takes ${taken}, but the limit is ${bytesMax}; ${advice}`)
}

/** Describes a reference for a person, without loading it. */
export function describeLargeValue({ $largeValue: { bytes, length } }: LargeValue): string {
  const size = bytes < MiB ? `${Math.ceil(bytes / KiB)} KiB` : `${(bytes / MiB).toFixed(1)} MiB`
  return `(large value: ${size}${length === undefined ? '' : `, ${length} items`})`
}
