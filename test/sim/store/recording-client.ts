import type { ClientCore, CoreCallOptions } from '../../../src/client/core.js'
import { RawConditionError } from '../../../src/client/errors.js'
import type { Span } from '../../../src/common/base/descriptor.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { Version } from '../../../src/common/base/ids.js'
import { splitStoredKey } from '../../../src/common/base/keyspace.js'
import { contains } from '../../../src/common/base/span.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { WeakRead } from '../../../src/common/protocol/weak-read.js'
import type { Write, WriteResult } from '../../../src/common/protocol/writes.js'
import type { ClientCounters } from '../../../src/testing/simulator/workload/client-counters.js'
import type { KeyEffect, WorkloadHistory } from '../../../src/testing/simulator/workload/history.js'
import { textOf } from '../../../src/testing/simulator/workload/padding.js'
import { allKeyNames, rawKey, type WorkloadKeys } from '../../../src/testing/simulator/workload/registers.js'

export interface RecordingClientOptions {
  readonly client: number
  readonly core: ClientCore
  readonly history: WorkloadHistory
  readonly keys: WorkloadKeys
  readonly counters: ClientCounters
  /**
   * Returns the value written to the key at this version, null for a delete, or undefined if there is no such record.
   */
  writtenAt(name: string, version: Version): string | null | undefined
  /** Called with the row that a read returned, or null if the key was absent. */
  onRead(name: string, row: Row | null): void
  /** Called if the result of a single call is impossible. */
  report(violation: string): void
}

/** The value that a batch found where one of its conditions was not met. */
export interface ActualValue {
  readonly key: string
  readonly value: string | null
}

export interface BatchResult {
  readonly version: Version
  /** One result per delete, in order: whether there was a value. */
  readonly results: readonly WriteResult[]
}

/** A span to be scanned, and the options for its pages. */
export interface ScanSpec {
  readonly start: string
  readonly end: string
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly weak: AnyReplicaRead | undefined
  limit(): number
  /** Waits between two pages, like a reader that processes each page. */
  pause(): Promise<void>
}

/** A read that any replica may answer. */
export type AnyReplicaRead = Exclude<WeakRead, { kind: 'leaderLease' }>

/** Wraps a client so that every call is recorded in the history together with its result. */
export class RecordingClient {
  readonly #options: RecordingClientOptions

  constructor(options: RecordingClientOptions) {
    this.#options = options
  }

  /**
   * Reads the keys, and returns the error or null on success. Set `isSnapshot` if all keys are in one range, so that
   * they must be read at one version.
   */
  async get(
    names: readonly string[],
    call: CoreCallOptions,
    { isSnapshot = false, weak }: { isSnapshot?: boolean; weak?: WeakRead } = {},
  ): Promise<unknown> {
    const { core, history, client, onRead } = this.#options
    const invoke = history.tick()
    // The client calls `hold` for each reply. Values that do not fit into one reply are read at several versions, so
    // the result counts as a snapshot only if there was a single reply.
    let replies = 0
    const hold = (): void => {
      replies += 1
    }
    try {
      const rows = await core.get(names.map(rawKey), { ...call, weak, hold })
      const results = names.map((key, at) => readOf(key, rows[at] ?? null))
      history.ended(client, invoke, 'ok', results, isSnapshot && replies === 1)
      for (const [at, name] of names.entries()) onRead(name, rows[at] ?? null)
      return null
    } catch (error) {
      this.#readFailed(error)
      return error
    }
  }

  /**
   * Reads from any replica. A follower read must include what this client has seen, while a stale read only has a
   * maximum age.
   */
  async getFromAnyReplica(names: readonly string[], call: CoreCallOptions, weak: AnyReplicaRead): Promise<void> {
    const { core, history, client } = this.#options
    const seen = weak.kind === 'follower' ? core.seen : null
    try {
      const rows = await core.get(names.map(rawKey), { ...call, weak })
      const reads = names.map((key, at) => {
        const row = rows[at] ?? null
        return { client, key, result: rowText(row), version: row?.version ?? (0 as Version) }
      })
      history.onFollowerReads(reads, seen)
    } catch (error) {
      this.#readFailed(error)
    }
  }

  async scan({ reverse, keysOnly, weak, limit, pause, ...span }: ScanSpec, call: CoreCallOptions): Promise<void> {
    const { core, history, client } = this.#options
    const seen = weak?.kind === 'follower' ? core.seen : null
    const [start, end] = [rawKey(span.start), rawKey(span.end)]
    const walk = core.scanner({ start, end, reverse, keysOnly }, { ...call, weak })
    const invoke = history.tick()
    try {
      for (let page = await walk.next(limit()); page !== null; page = await walk.next(limit())) {
        const { at, rows, isContinuation } = page
        const calls = this.#pageOf(page.span, rows, keysOnly)
        history.onScanPage({ client, span: page.span, at, rows, keysOnly, seen })
        if (weak === undefined) history.ended(client, invoke, 'ok', calls, isContinuation ? 'continued' : true)
        await pause()
      }
    } catch (error) {
      this.#readFailed(error)
    } finally {
      walk.end()
    }
  }

  /** Converts a scan page to a read of every workload key in its span. Keys without a row were read as absent. */
  #pageOf(span: Span, rows: readonly Row[], keysOnly: boolean): KeyEffect[] {
    const names = allKeyNames(this.#options.keys).filter((name) => contains(span, rawKey(name)))
    const found = new Map(rows.map((row) => [splitStoredKey(row.key).bytes, row]))
    for (const name of found.keys()) {
      if (!names.includes(name)) {
        this.#options.report(
          `client ${this.#options.client} received ${name}, which is not a workload key in the scanned span`,
        )
      }
    }
    return names.map((name) => {
      const row = found.get(name)
      return row !== undefined && keysOnly ? this.#keyOnlyRead(name, row) : readOf(name, row ?? null)
    })
  }

  /** Converts a row of a keys-only scan to a read, by looking up the value that was written at the row's version. */
  #keyOnlyRead(key: string, { version, value }: Row): KeyEffect {
    const { client, report, writtenAt } = this.#options
    if (value.length > 0) report(`client ${client} requested only keys but received the value of ${key}`)
    const result = writtenAt(key, version)
    if (typeof result !== 'string')
      report(`client ${client} found ${key} at version ${version}, but no such record was written`)
    return { op: 'get', key, result: result ?? null, version }
  }

  /**
   * Writes a batch, and returns its result or null if it failed. `calls` describes the effect on each key. It receives
   * `written` if the batch succeeded, `found` if a condition failed, and neither after any other error.
   */
  async write(
    writes: readonly Write[],
    conditions: readonly Condition[],
    call: CoreCallOptions,
    calls: (written: BatchResult | null, found: ActualValue | null) => readonly KeyEffect[],
  ): Promise<BatchResult | null> {
    const { core, history, client, counters } = this.#options
    const invoke = history.tick()
    try {
      const written = await core.write({ conditions, writes, returnCurrent: true }, call)
      const { version } = written
      const done = calls(written, null).map((each) => (each.op === 'get' ? each : { ...each, version }))
      history.ended(client, invoke, 'ok', done)
      return written
    } catch (error) {
      const { mayHaveBeenApplied } = this.#countFailure(error)
      const found = this.#actualValueOf(error)
      if (found !== null) history.ended(client, invoke, 'ok', calls(null, found))
      else history.ended(client, invoke, mayHaveBeenApplied ? 'info' : 'fail', calls(null, null))
      if (call.signal?.aborted === true && mayHaveBeenApplied) counters.count('aborted, may have been applied')
      return null
    }
  }

  /**
   * Returns the value that a failed condition found, or null for any other error. The reply to a retry has only the
   * version, so the value is then looked up in the model.
   */
  #actualValueOf(error: unknown): ActualValue | null {
    const failed = error instanceof RawConditionError ? error.failed[0] : undefined
    if (failed === undefined) return null
    const { bytes: key } = splitStoredKey(failed.key)
    if (failed.version === 0) return { key, value: null }
    if (failed.value !== null) return { key, value: rowText(failed) }
    const value = this.#options.writtenAt(key, failed.version)
    if (typeof value === 'string') return { key, value }
    this.#options.report(
      `client ${this.#options.client} was told of ${key} at version ${failed.version}, but no such record was written`,
    )
    return { key, value: null }
  }

  /** Counts a failed call. Anything other than a `HoldfastError` is a bug and is rethrown. */
  #countFailure(error: unknown): HoldfastError {
    if (!(error instanceof HoldfastError)) throw error
    const { client, counters, report } = this.#options
    counters.count(`ended ${error.code}`)
    // The client only sends versions that it got from nodes, so CLOCK_SKEW would be a bug.
    const isUnexpected = error.code === 'INTERNAL' || error.code === 'CLOCK_SKEW'
    if (isUnexpected) report(`a call of client ${client} failed unexpectedly: ${error}`)
    return error
  }

  #readFailed(error: unknown): void {
    if (this.#countFailure(error).mayHaveBeenApplied)
      this.#options.report(`a read of client ${this.#options.client} failed unexpectedly: ${error}`)
  }
}

function readOf(key: string, row: Row | null): KeyEffect {
  return { op: 'get', key, result: rowText(row), version: row === null ? (0 as Version) : row.version }
}

export function rowText(row: { readonly value: Uint8Array | null } | null): string | null {
  return row === null || row.value === null ? null : textOf(row.value)
}
