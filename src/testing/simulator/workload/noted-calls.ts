import type { Span } from '../../../common/base/descriptor.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import { splitStoredKey } from '../../../common/base/keyspace.js'
import { contains } from '../../../common/base/span.js'
import type { CoreCallOptions, ClientCore } from '../../../client/core.js'
import { RawConditionError } from '../../../client/errors.js'
import type { Condition } from '../../../common/protocol/conditions.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { WeakRead } from '../../../common/protocol/weak-read.js'
import type { WriteResult, Write } from '../../../common/protocol/writes.js'
import type { ClientTally } from './client-tally.js'
import { textOf } from './filled.js'
import type { Call, History } from './history.js'
import { type Keys, namesOf, rawKey } from './registers.js'

export interface NotedCallsOptions {
  readonly client: number
  readonly core: ClientCore
  readonly history: History
  readonly keys: Keys
  readonly tally: ClientTally
  /**
   * Returns the value written to the key at this version, null for a delete, or undefined if there is no such record.
   */
  writtenAt(name: string, version: Version): string | null | undefined
  /** Called with the row that a read returned, or null if the key was absent. */
  saw(name: string, row: Row | null): void
  /** Called if the result of a single call is impossible. */
  report(violation: string): void
}

/** The value that a batch found where one of its conditions was not met. */
export interface Found {
  readonly key: string
  readonly value: string | null
}

export interface Written {
  readonly version: Version
  /** One result per delete, in order: whether there was a value. */
  readonly results: readonly WriteResult[]
}

/** A span to be scanned, and the options for its pages. */
export interface ScanAsked {
  readonly start: string
  readonly end: string
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly weak: AnyReplica | undefined
  limit(): number
  /** Waits between two pages, like a reader that processes each page. */
  pause(): Promise<void>
}

/** A read that any replica may answer. */
export type AnyReplica = Exclude<WeakRead, { kind: 'leaderLease' }>

/** Wraps a client so that every call is recorded in the history together with its result. */
export class NotedCalls {
  readonly #options: NotedCallsOptions

  constructor(options: NotedCallsOptions) {
    this.#options = options
  }

  /**
   * Reads the keys, and returns the error or null on success. Set `isSnapshot` if all keys are in one range, so that
   * they must be read at one version.
   */
  async get(
    names: readonly string[],
    call: CoreCallOptions,
    { isOneView = false, weak }: { isOneView?: boolean; weak?: WeakRead } = {},
  ): Promise<unknown> {
    const { core, history, client, saw } = this.#options
    const invoke = history.moment()
    // If the values do not fit into one reply, there are several reads, each at a version of its own.
    let answers = 0
    const hold = (): void => {
      answers += 1
    }
    try {
      const rows = await core.get(names.map(rawKey), { ...call, weak, hold })
      const results = names.map((key, at) => readOf(key, rows[at] ?? null))
      history.ended(client, invoke, 'ok', results, isOneView && answers === 1)
      for (const [at, name] of names.entries()) saw(name, rows[at] ?? null)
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
  async getAnywhere(names: readonly string[], call: CoreCallOptions, weak: AnyReplica): Promise<void> {
    const { core, history, client } = this.#options
    const seen = weak.kind === 'follower' ? core.seen : null
    try {
      const rows = await core.get(names.map(rawKey), { ...call, weak })
      const reads = names.map((key, at) => {
        const row = rows[at] ?? null
        return { client, key, result: textIn(row), version: row?.version ?? (0 as Version) }
      })
      history.followed(reads, seen)
    } catch (error) {
      this.#readFailed(error)
    }
  }

  async scan({ reverse, keysOnly, weak, limit, pause, ...span }: ScanAsked, call: CoreCallOptions): Promise<void> {
    const { core, history, client } = this.#options
    const seen = weak?.kind === 'follower' ? core.seen : null
    const [start, end] = [rawKey(span.start), rawKey(span.end)]
    const walk = core.scanner({ start, end, reverse, keysOnly }, { ...call, weak })
    const invoke = history.moment()
    try {
      for (let page = await walk.next(limit()); page !== null; page = await walk.next(limit())) {
        const { at, rows, goesOn } = page
        const calls = this.#pageOf(page.span, rows, keysOnly)
        history.scanned({ client, span: page.span, at, rows, keysOnly, seen })
        if (weak === undefined) history.ended(client, invoke, 'ok', calls, goesOn ? 'goes on' : true)
        await pause()
      }
    } catch (error) {
      this.#readFailed(error)
    } finally {
      walk.end()
    }
  }

  /** Converts a scan page to a read of every workload key in its span. Keys without a row were read as absent. */
  #pageOf(span: Span, rows: readonly Row[], keysOnly: boolean): Call[] {
    const names = namesOf(this.#options.keys).filter((name) => contains(span, rawKey(name)))
    const found = new Map(rows.map((row) => [splitStoredKey(row.key).bytes, row]))
    for (const name of found.keys()) {
      if (!names.includes(name)) {
        this.#options.report(`client ${this.#options.client} was shown ${name}, which nobody wrote or asked for`)
      }
    }
    return names.map((name) => {
      const row = found.get(name)
      return row !== undefined && keysOnly ? this.#named(name, row) : readOf(name, row ?? null)
    })
  }

  /** Converts a row of a keys-only scan to a read, by looking up the value that was written at the row's version. */
  #named(key: string, { version, value }: Row): Call {
    const { client, report, writtenAt } = this.#options
    if (value.length > 0) report(`client ${client} asked for keys alone and got a value of ${key}`)
    const result = writtenAt(key, version)
    if (typeof result !== 'string') report(`client ${client} found ${key} at version ${version}; nothing is there`)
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
    calls: (written: Written | null, found: Found | null) => readonly Call[],
  ): Promise<Written | null> {
    const { core, history, client, tally } = this.#options
    const invoke = history.moment()
    try {
      const written = await core.write({ conditions, writes, returnCurrent: true }, call)
      const { version } = written
      const done = calls(written, null).map((each) => (each.op === 'get' ? each : { ...each, version }))
      history.ended(client, invoke, 'ok', done)
      return written
    } catch (error) {
      const { mayHaveBeenApplied } = this.#failed(error)
      const found = this.#foundBy(error)
      if (found !== null) history.ended(client, invoke, 'ok', calls(null, found))
      else history.ended(client, invoke, mayHaveBeenApplied ? 'info' : 'fail', calls(null, null))
      if (call.signal?.aborted === true && mayHaveBeenApplied) tally.count('aborted, may have been applied')
      return null
    }
  }

  /**
   * Returns the value that a failed condition found, or null for any other error. The reply to a retry has only the
   * version, so the value is then looked up in the model.
   */
  #foundBy(error: unknown): Found | null {
    const failed = error instanceof RawConditionError ? error.failed[0] : undefined
    if (failed === undefined) return null
    const { bytes: key } = splitStoredKey(failed.key)
    if (failed.version === 0) return { key, value: null }
    if (failed.value !== null) return { key, value: textIn(failed) }
    const value = this.#options.writtenAt(key, failed.version)
    if (typeof value === 'string') return { key, value }
    this.#options.report(
      `client ${this.#options.client} was told of ${key} at version ${failed.version}; nothing is there`,
    )
    return { key, value: null }
  }

  /** Counts a failed call. Anything other than a `HoldfastError` is a bug and is rethrown. */
  #failed(error: unknown): HoldfastError {
    if (!(error instanceof HoldfastError)) throw error
    const { client, tally, report } = this.#options
    tally.count(`ended ${error.code}`)
    // The client only sends versions that it got from nodes, so CLOCK_SKEW would be a bug.
    const isNever = error.code === 'INTERNAL' || error.code === 'CLOCK_SKEW'
    if (isNever) report(`a call of client ${client} ended as ${error}`)
    return error
  }

  #readFailed(error: unknown): void {
    if (this.#failed(error).mayHaveBeenApplied)
      this.#options.report(`a read of client ${this.#options.client} ended as ${error}`)
  }
}

function readOf(key: string, row: Row | null): Call {
  return { op: 'get', key, result: textIn(row), version: row === null ? (0 as Version) : row.version }
}

export function textIn(row: { readonly value: Uint8Array | null } | null): string | null {
  return row === null || row.value === null ? null : textOf(row.value)
}
