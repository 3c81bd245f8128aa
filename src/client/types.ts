import type { Duration } from '../common/base/duration.js'
import type { Codec } from '../common/protocol/codecs.js'
import type { PlacementReport } from '../common/protocol/placement.js'
import type { AuthApi } from './auth.js'
import type { ConditionOptions } from './data/conditions.js'
import type { ConsistencyOptions } from './data/consistency.js'
import type { DecodedKey, KeyInput } from './data/keys.js'
import type { RecoveryPlan, RecoveryReport } from './recovery/types.js'
import type { SpanOptions } from './scans/spans.js'
import type { ClusterStatus, RangeInfo } from './status.js'

/** Options of every call. */
export interface CallOptions {
  /** Milliseconds until the call fails at the latest. Default: the deadline given to `connect`, or 5,000. */
  readonly timeout?: Duration
  /** Cancels the call: it fails with CANCELLED, or with OUTCOME_UNKNOWN if it is a write that was already sent. */
  readonly signal?: AbortSignal | undefined
}

export interface RawOptions {
  /**
   * Returns and takes values as stored, as a Uint8Array, without decoding or encoding: for exact copies. A put stores
   * the bytes unchanged with its codec. Default false.
   */
  readonly raw?: boolean | undefined
}

/** Options of reads. Linearizable by default. */
export interface ReadOptions extends CallOptions, ConsistencyOptions, RawOptions {}

export interface DeleteOptions extends CallOptions, Omit<ConditionOptions, 'ifAbsent'> {
  /** Encoding of `ifValue`. Default: the codec given to `connect`. */
  readonly codec?: Codec | undefined
  /**
   * Makes a ConditionFailedError carry the present value, not only its version. The value may still be missing if the values
   * exceed 1 MiB in total, or if the request had to be retried: then read the key.
   */
  readonly returnCurrent?: boolean | undefined
}

export interface PutOptions extends CallOptions, ConditionOptions, RawOptions {
  /**
   * Encoding of the value (and of `ifValue`); stored with the value. Default: the codec given to `connect`. `json`
   * can't represent bytes, dates, bigints and undefined; `utf8` takes strings only, `bytes` a Uint8Array only.
   */
  readonly codec?: Codec | undefined
  /**
   * Makes a ConditionFailedError carry the present value, not only its version. The value may still be missing if the values
   * exceed 1 MiB in total, or if the request had to be retried: then read the key.
   */
  readonly returnCurrent?: boolean | undefined
}

export interface IncrementOptions extends CallOptions {
  /**
   * Encoding of the sum if the key does not exist; not 'bytes'. An existing value keeps its codec. Default: the codec
   * given to `connect`.
   */
  readonly codec?: Codec | undefined
}

export interface BatchOptions extends CallOptions {
  /** Default for operations without a codec. Default: the codec given to `connect`. */
  readonly codec?: Codec | undefined
  /** See PutOptions. */
  readonly returnCurrent?: boolean | undefined
}

export type BatchOperation =
  | ({ readonly put: KeyInput; readonly value: unknown; readonly codec?: Codec | undefined } & RawOptions)
  | { readonly delete: KeyInput }
  | { readonly increment: KeyInput; readonly by: number; readonly codec?: Codec | undefined }
  | ({ readonly check: KeyInput; readonly codec?: Codec | undefined } & ConditionOptions)

/** The deadline of a scan applies to each page, not to the whole scan. */
export interface ScanOptions extends SpanOptions, ReadOptions {
  /** Returns entries in descending order; `start` is still the lower bound. */
  readonly reverse?: boolean | undefined
  /** Maximum number of entries. Default: all. */
  readonly limit?: number
  /** Returns entries without values: `value` is undefined. */
  readonly keysOnly?: boolean | undefined
}

/** Keys are selected as for a scan. */
export interface WatchOptions extends SpanOptions, RawOptions {
  /**
   * Where to begin. 'now' (the default): at a moment between the request for the first batch and its arrival. The `token`
   * of a batch for the same keys: right behind that batch. `{ snapshot: true }`: with all present entries, read at one
   * version, followed by the changes after that version.
   */
  readonly from?: string | { readonly snapshot: true }
  /** Size of the batches. The changes of one write are in one batch even if they exceed it. */
  readonly batch?:
    | {
        /** Maximum number of changes. Default 1,000. */
        readonly maxSize?: number | undefined
        /** Approximate maximum size in bytes. Default 1 MiB. */
        readonly maxBytes?: number | undefined
        /** Milliseconds for which a batch that is not full waits for more changes, up to 60,000. Default 0. */
        readonly linger?: Duration | undefined
      }
    | undefined
  /** Returns only the last change of each key within a batch. Default false. */
  readonly coalesce?: boolean | undefined
  /** Returns changes without values: `value` is undefined. Default false. */
  readonly keysOnly?: boolean | undefined
  /** Milliseconds for which a range may be unavailable before the iteration fails. Default and maximum: 600,000. */
  readonly timeout?: Duration
  /** Ends the iteration, also while it waits: it fails with CANCELLED. */
  readonly signal?: AbortSignal | undefined
}

/** A key was written (by a put or an addition), or deleted. Deleting a key that does not exist is no change. */
export type Change<T = unknown> =
  | (Entry<T> & { readonly deleted: false })
  | { readonly key: DecodedKey; readonly version: number; readonly deleted: true }

export interface ChangeBatch<T = unknown> {
  /**
   * By ascending version; those of a snapshot in key order. Empty in the first batch that is not part of a snapshot, and
   * about every ten seconds while nothing changes.
   */
  readonly changes: readonly Change<T>[]
  /**
   * Pass it as `from` to continue behind this batch, in any client. Valid as long as the history behind it is kept: about
   * ten minutes. So store the tokens of empty batches, too. URL-safe; contains a key and a version for each range.
   */
  readonly cursor: string
  /** Whether these are entries of the snapshot. It is complete with the first batch for which this is false. */
  readonly snapshot: boolean
}

/**
 * Options that change what a call does, such as conditions and bounds. Omit them or give them a value: an explicit
 * undefined is refused.
 */
export type StrictOptionName =
  | 'endpoints'
  | 'ifVersion'
  | 'ifAbsent'
  | 'ifValue'
  | 'timeout'
  | 'consistency'
  | 'maxStaleness'
  | 'limit'
  | 'start'
  | 'end'
  | 'prefix'
  | 'keyType'
  | 'from'

/**
 * Compile-time check of an options object as written in a call: only names that `Known` has, and no undefined for a
 * StrictOptionName, even without `exactOptionalPropertyTypes`.
 */
export type StrictOptions<Options, Known> = {
  readonly [Name in keyof Options]: Name extends keyof Known
    ? Name extends StrictOptionName & RequiredKeys<Options>
      ? Exclude<Known[Name], undefined>
      : Known[Name]
    : never
}

/** Names of the properties that are present for certain, not optional ones. */
type RequiredKeys<Options> = {
  [Name in keyof Options]-?: Partial<Options> extends Pick<Options, Name> ? never : Name
}[keyof Options]

/** A key with its value and version. */
export interface Entry<T = unknown> {
  readonly key: DecodedKey
  /** If another language stored bytes that do not match their codec, these bytes, with `codec` 'bytes'. */
  readonly value: T
  /** Versions are comparable within a cluster: a write that happens after another one has a higher version. */
  readonly version: number
  readonly codec: Codec
}

/** Operations on the cluster, not on its data. */
export interface ClusterApi {
  /**
   * Splits the range that contains `key` in two, while it serves. `range` is the id of the new one, which starts at
   * `key`; if that lies inside of a group of keys, at the start of the group.
   */
  split(key: KeyInput, options?: CallOptions): Promise<{ range: number }>
  /**
   * Transfers leadership of a range to its voter on node `to`, while the range serves, and resolves once that node
   * leads; at once if it does already. Writes to the range wait meanwhile, for half a second at most. Placement leaves
   * the lead there until the range's next election, unless the node is drained or its replica has to move.
   * @throws HoldfastError INVALID_ARGUMENT: there is no such range, or the node has no voter of it. OUTCOME_UNKNOWN:
   * the voter did not become leader within half a second, and still may; not retried. UNAVAILABLE: the voter lags too
   * far behind, or does not answer.
   */
  transferLeader(what: { readonly range: number; readonly to: number }, options?: CallOptions): Promise<void>
  /**
   * What lies on each node, and the moves that are under way. This call and the five below need a leader of the meta
   * range, and wait up to three seconds for a new one to hear the nodes.
   */
  placement(options?: PlacementOptions): Promise<PlacementReport>
  /**
   * Sentences for people: where a range is, where it goes, and why not elsewhere.
   * @throws HoldfastError INVALID_ARGUMENT: there is no such range.
   */
  explain(range: number, options?: CallOptions): Promise<readonly string[]>
  /**
   * Changes the given settings for the whole cluster, durably.
   * @throws HoldfastError PERMISSION_DENIED: there are fewer nodes than `replicas`.
   */
  configure(settings: ClusterSettings, options?: CallOptions): Promise<void>
  /**
   * Moves all leads off a node, also after its restarts, until `recommission`. Resolves once that is stored; `placement`
   * shows the progress.
   * @throws HoldfastError PERMISSION_DENIED: a range has no other voter that could lead. INVALID_ARGUMENT: there is no such node.
   */
  drain(node: number, options?: CallOptions): Promise<void>
  /**
   * Moves all replicas off a node, which may be down. Resolves once that is stored; switch the node off when `placement`
   * shows its intent as 'decommissioned'.
   * @throws HoldfastError PERMISSION_DENIED, with the ranges and the reason: some replica has no other place.
   * INVALID_ARGUMENT: there is no such node.
   */
  decommission(node: number, options?: CallOptions): Promise<void>
  /** Cancels `drain` or `decommission`, finished or not: the node gets leads and replicas like any other. */
  recommission(node: number, options?: CallOptions): Promise<void>
  /**
   * What `recover` would do if the nodes that do not answer were lost for good. Changes nothing. The deadline applies to
   * each request.
   * @throws HoldfastError PERMISSION_DENIED: another node hears one of them. DEADLINE_EXCEEDED: for a minute, a range that has a
   * majority had no leader.
   */
  planRecovery(options?: CallOptions): Promise<RecoveryPlan>
  /**
   * The last resort: continues each range without a majority from its newest surviving replica, and keeps the `lost`
   * nodes out. **Acknowledged writes may be lost**; see docs/guides/operations.md. Resolves once every range serves. After any
   * failure it is safe to repeat. The deadline applies to each request.
   * @throws HoldfastError PERMISSION_DENIED: no range needs it, or a lost node answers or is heard. UNAVAILABLE: a node that
   * is not named does not answer. INVALID_ARGUMENT: there is no such node. DEADLINE_EXCEEDED: no progress for a minute.
   */
  recover(what: { readonly lost: readonly number[] }, options?: CallOptions): Promise<RecoveryPlan>
  /** All recoveries of this cluster, oldest first, with what may be missing since. */
  recoveries(options?: CallOptions): Promise<RecoveryReport[]>
  /** All ranges in key order, as one node knows them. The first one is the meta range, which holds internal data. */
  ranges(options?: CallOptions): Promise<RangeInfo[]>
  /** Queries every node; those that do not answer are reported as down. */
  status(options?: CallOptions): Promise<ClusterStatus>
}

export interface ClusterSettings {
  readonly replicas?: number | undefined
  readonly deadAfter?: Duration | undefined
  readonly paused?: boolean | undefined
}

export interface PlacementOptions extends CallOptions {
  /** Also works out the orders that would follow: `planned`. Default false. */
  readonly dryRun?: boolean | undefined
}

/**
 * A connection to a cluster. Any number of calls may be in flight; calls made in the same tick are sent together.
 *
 * Calls for the same key take effect in the order in which they are made, even if you do not await them: of several
 * puts the last one remains, and a get sees every write that was called before it. Writes do not wait for reads, so a
 * get that is not awaited may also see writes that were called after it.
 */
export interface Holdfast {
  /**
   * Stores `value` under `key`. Values are null, booleans, numbers, 64-bit bigints, strings, dates and bytes, and
   * arrays and plain objects of these. A value is returned exactly as it was stored (bytes as a Uint8Array with memory
   * of its own); what the codec can't represent is refused. Resolves once the write is on disk on a majority of the
   * range's replicas. It is applied at most once, however often the SDK retries it.
   * @throws ConditionFailedError, if a condition does not hold. Other failures are a HoldfastError: only with
   * OUTCOME_UNKNOWN may the write have been applied (`mayHaveBeenApplied`).
   */
  put<Options extends PutOptions & StrictOptions<Options, PutOptions>>(
    key: KeyInput,
    value: unknown,
    options?: Options,
  ): Promise<{ version: number }>
  /**
   * Returns the value, or undefined if the key does not exist. Linearizable by default: it sees every write
   * acknowledged before the call.
   */
  get<T = unknown, Options extends ReadOptions & StrictOptions<Options, ReadOptions> = ReadOptions>(
    key: KeyInput,
    options?: Options,
  ): Promise<T | undefined>
  /** Like `get`, but returns the version and codec, too. */
  getEntry<T = unknown, Options extends ReadOptions & StrictOptions<Options, ReadOptions> = ReadOptions>(
    key: KeyInput,
    options?: Options,
  ): Promise<Entry<T> | undefined>
  /**
   * Returns values in the order of the keys. Keys in different ranges are read at different moments, all after the call
   * began. More than 1,000 keys of one range, or more values than fit into one message, are read in several parts.
   */
  getMany<T = unknown, Options extends ReadOptions & StrictOptions<Options, ReadOptions> = ReadOptions>(
    keys: readonly KeyInput[],
    options?: Options,
  ): Promise<(T | undefined)[]>
  /** Deletes the key. `deleted`: whether it existed. */
  delete<Options extends DeleteOptions & StrictOptions<Options, DeleteOptions>>(
    key: KeyInput,
    options?: Options,
  ): Promise<{ deleted: boolean; version: number }>
  /**
   * Adds `by` (default 1) to the integer stored under `key` (0 if the key does not exist) and returns the sum. Every
   * call counts exactly once, however many callers add at the same time, and however often the SDK retries.
   * @throws HoldfastError INVALID_ARGUMENT, and nothing changes, if the stored value is not an integer, the sum would
   * be beyond ±(2^53 - 1), or `by` is an explicit undefined.
   */
  increment(key: KeyInput, by?: number, options?: IncrementOptions): Promise<number>
  /**
   * Returns the entries of a half-open span in key order, fetched in pages. A scan covers one keyType: strings and
   * bytes, or tuples. It follows from `start`, `end` or `prefix`; without them it is strings and bytes, unless
   * `keyType` is 'tuple'. All entries of one range are read at the same version, even if the range is split
   * meanwhile; different ranges are read at different moments, all after the scan began. The nodes keep the versions
   * that a scan reads for at most a day, and for at most an hour while it requests no entry.
   * @throws HoldfastError COMPACTED, if the scan took longer than that, or a node's disk is full.
   */
  scan<T = unknown, Options extends ScanOptions & StrictOptions<Options, ScanOptions> = ScanOptions>(
    options?: Options,
  ): AsyncIterable<Entry<T>>
  /**
   * Follows the changes of a span of keys until you leave the loop: every committed change exactly once, and those of one
   * write in the same batch, across splits and failures of nodes. Changes of one range, and so of one key or group, come
   * in the order of their versions; different ranges do not wait for each other. Nothing is requested before the first
   * batch is, nor while you do not read.
   * @throws HoldfastError COMPACTED: the next changes are no longer kept; WRONG_CLUSTER: the token is from another
   * cluster; DATA_LOSS: their only copy is damaged. After these, start again with a snapshot. INVALID_ARGUMENT: the token
   * is malformed or for other keys. CANCELLED: by `signal` or `close`. UNAVAILABLE, DEADLINE_EXCEEDED, OVERLOADED: after
   * `timeout`; continue from the last token.
   */
  watch<T = unknown, Options extends WatchOptions & StrictOptions<Options, WatchOptions> = WatchOptions>(
    options?: Options,
  ): AsyncIterable<ChangeBatch<T>>
  /**
   * Executes all operations atomically, as one write with one version. All keys must be in one range (else
   * CROSSES_RANGES), and each may be written only once. `sums`: the new value for each addition, in order.
   */
  batch(operations: readonly BatchOperation[], options?: BatchOptions): Promise<{ version: number; results: number[] }>
  readonly cluster: ClusterApi
  /** Users and roles. */
  readonly auth: AuthApi
  /** Closes all connections. Open calls fail: writes that were sent with OUTCOME_UNKNOWN, all others with CANCELLED. */
  close(): Promise<void>
}
