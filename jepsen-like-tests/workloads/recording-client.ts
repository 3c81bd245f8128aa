import type { ConditionFailedError, Holdfast, HoldfastError } from '../../src/client/index.js'
import type { Operation } from '../../test/histories/linearizability.js'
import type { HistoryRecorder, KeyOperation } from '../clients/history.js'

/** Calls time out quickly, because a blocked client adds nothing to the history. */
const TIMEOUT_MS = 3_000
/** The timeout for setup and final reads, which must succeed even on a slow machine. */
const LONG_TIMEOUT_MS = 30_000

export interface RecordingClientOptions {
  readonly db: Holdfast
  readonly history: HistoryRecorder
  readonly random: () => number
  /** The fraction of writes to abort right after sending them, from 0 to 1. */
  readonly abortRatio: number
  /** The timeout of each call. Default: 3,000. */
  readonly timeoutMs?: number
}

/**
 * The result of a write. `applied` is false if the condition failed or there was nothing to delete, and undefined if
 * the call failed or its outcome is unknown.
 */
export interface WriteResult {
  readonly status: Operation['status']
  readonly applied: boolean | undefined
  /** The write's indexes in the history, one per key. */
  readonly indexes: readonly number[]
}

/** The result of a read. `value` is null if the key is absent, and undefined if the read failed. */
export interface ReadResult {
  readonly value: string | null | undefined
  /** The read's index in the history. */
  readonly index: number
}

export interface ScanResult {
  readonly entries: readonly { readonly key: string; readonly value: string }[]
  /** The history index of each key's read. */
  readonly indexes: ReadonlyMap<string, number>
}

/** Avoids `instanceof`, because the upgrade test uses the SDK of another build. */
function isHoldfastError(error: unknown): error is HoldfastError {
  return error instanceof Error && 'mayHaveBeenApplied' in error
}

/**
 * A Jepsen client. It makes one call at a time and records each in the history as `ok`, `fail` (definitely not applied)
 * or `info` (indeterminate).
 */
export class RecordingClient {
  readonly #options: RecordingClientOptions
  readonly #timeoutMs: number
  #clientId: number

  constructor(options: RecordingClientOptions) {
    this.#options = options
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS
    this.#clientId = options.history.newClient()
  }

  /** Creates a client for setup and final reads, when no fault is active. */
  static withLongTimeout(options: RecordingClientOptions): RecordingClient {
    return new RecordingClient({ ...options, timeoutMs: LONG_TIMEOUT_MS })
  }

  /** The connection, for calls that are recorded elsewhere. */
  get db(): Holdfast {
    return this.#options.db
  }

  async get(key: string): Promise<ReadResult> {
    const { db, history } = this.#options
    const invocation = { client: this.#clientId, invoke: history.now() }
    try {
      const value = await db.get<string>(key, { timeout: this.#timeoutMs })
      const result = value ?? null
      return { value: result, index: history.add({ ...invocation, status: 'ok' }, { op: 'get', key, result }) }
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      history.countError(error.code)
      return {
        value: undefined,
        index: history.add({ ...invocation, status: 'fail' }, { op: 'get', key, result: null }),
      }
    }
  }

  /**
   * Checks that follower reads are monotonic. It writes `value` (or reads, if that is null), then reads the key from
   * any replica. Returns a violation if the follower's version is older, and otherwise null. The key must never be
   * deleted. These calls are not recorded in the history.
   */
  async checkFollowerRead(key: string, value: string | null): Promise<string | null> {
    const { db, history } = this.#options
    const callOptions = { timeout: this.#timeoutMs }
    try {
      const seen = value === null ? await db.getEntry(key, callOptions) : await db.put(key, value, callOptions)
      if (seen === undefined) return null
      const found = await db.getEntry(key, { ...callOptions, consistency: 'follower' })
      if (found !== undefined && found.version >= seen.version) return null
      return `${key}: a follower returned version ${found?.version ?? 0} to a client that had seen ${seen.version}`
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      history.countError(error.code)
      return null
    }
  }

  /** Scans `prefix`, and records the result as one read of each of `keys`. Returns null if the scan failed. */
  async scan(prefix: string, keys: readonly string[]): Promise<ScanResult | null> {
    const { db, history } = this.#options
    const invocation = { client: this.#clientId, invoke: history.now(), status: 'ok' as const }
    const entries: { key: string; value: string }[] = []
    try {
      for await (const { key, value } of db.scan<string>({ prefix, timeout: this.#timeoutMs }))
        entries.push({ key: String(key), value })
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      history.countError(error.code)
      return null
    }
    const found = new Map(entries.map(({ key, value }) => [key, value]))
    const indexes = new Map<string, number>()
    for (const key of keys)
      indexes.set(key, history.add(invocation, { op: 'get', key, result: found.get(key) ?? null }))
    return { entries, indexes }
  }

  put(key: string, value: string): Promise<WriteResult> {
    return this.#write(
      async (callOptions) => {
        await this.#options.db.put(key, value, callOptions)
        return true
      },
      () => [{ op: 'put', key, value }],
    )
  }

  /** Sets all `keys` to `value` in one batch. */
  putAll(keys: readonly string[], value: string): Promise<WriteResult> {
    const operations = keys.map((key) => ({ put: key, value }))
    return this.#write(
      async (callOptions) => {
        await this.#options.db.batch(operations, callOptions)
        return true
      },
      () => keys.map((key) => ({ op: 'put', key, value })),
    )
  }

  delete(key: string): Promise<WriteResult> {
    return this.#write(
      async (callOptions) => (await this.#options.db.delete(key, callOptions)).deleted,
      (result) => [{ op: 'delete', key, ...(result === undefined ? {} : { result }) }],
    )
  }

  /** Compare-and-set: writes `value` if the key has the value `expect`, where null means absent. */
  cas(key: string, { expect, value }: { expect: string | null; value: string }): Promise<WriteResult> {
    const condition = expect === null ? { ifAbsent: true as const } : { ifValue: expect }
    let found: string | null | undefined
    return this.#write(
      async (callOptions) => {
        try {
          await this.#options.db.put(key, value, { ...callOptions, ...condition, returnCurrent: true })
          return true
        } catch (error) {
          if (!isHoldfastError(error) || error.code !== 'CONDITION_FAILED') throw error
          const { version, value: current } = (error as ConditionFailedError).current
          found = version === 0 ? null : (current as string | undefined)
          return false
        }
      },
      (result = true) => [{ op: 'cas', key, expect, value, result, ...(found === undefined ? {} : { found }) }],
    )
  }

  /** Runs a write and records it. `describe` builds its operations, and gets undefined if the write threw. */
  async #write(
    call: (callOptions: { timeout: number; signal?: AbortSignal }) => Promise<boolean>,
    describe: (applied: boolean | undefined) => readonly KeyOperation[],
  ): Promise<WriteResult> {
    const { history, random, abortRatio } = this.#options
    const invocation = { client: this.#clientId, invoke: history.now() }
    const abort = random() < abortRatio ? new AbortController() : null
    const record = (status: WriteResult['status'], applied: boolean | undefined): WriteResult => {
      return { status, applied, indexes: describe(applied).map((each) => history.add({ ...invocation, status }, each)) }
    }
    try {
      const pending = call({ timeout: this.#timeoutMs, ...(abort === null ? {} : { signal: abort.signal }) })
      // After two event loop iterations the request has been sent, but a reply is very unlikely to have arrived.
      if (abort !== null) setImmediate(() => setImmediate(() => abort.abort()))
      return record('ok', await pending)
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      history.countError(error.code)
      const result = record(error.mayHaveBeenApplied ? 'info' : 'fail', undefined)
      // The write may still take effect at any time, so the client continues under a new id, as in Jepsen.
      if (result.status === 'info') this.#clientId = history.newClient()
      return result
    }
  }
}
