import type { ConditionFailedError, Holdfast, HoldfastError } from '../../src/client/index.js'
import type { Operation } from '../../src/testing/index.js'
import type { Call, HistoryLog } from '../clients/history.js'

/** All calls must end within this time: a client that waits for ever proves nothing. */
const DEADLINE_MS = 3_000
/** Used before the first fault and after the last one, also on slow machines. */
const CALM_DEADLINE_MS = 30_000

export interface CallerOptions {
  readonly db: Holdfast
  readonly history: HistoryLog
  readonly random: () => number
  /** Proportion of writes that are abandoned directly after they were sent, 0 to 1. */
  readonly hangUps: number
  /** Deadline of a call in milliseconds. Default: 3,000. */
  readonly deadlineMs?: number
}

/**
 * The result of a write. `done`: whether the key was written or deleted, or the condition was met; undefined if it
 * failed or the outcome is unknown.
 */
export interface Written {
  readonly status: Operation['status']
  readonly done: boolean | undefined
  /** Its positions in the history, one per key. */
  readonly at: readonly number[]
}

/** `value` is undefined if the read failed. */
export interface Read {
  readonly value: string | null | undefined
  /** Its position in the history. */
  readonly at: number
}

export interface Scanned {
  readonly entries: readonly { readonly key: string; readonly value: string }[]
  /** Positions in the history by key. */
  readonly places: ReadonlyMap<string, number>
}

/** Not by its class, as the SDK may be that of another build. */
function isFailure(error: unknown): error is HoldfastError {
  return error instanceof Error && 'mayHaveBeenApplied' in error
}

/** A client that makes one call after another and records the results in the history. */
export class Caller {
  readonly #options: CallerOptions
  readonly #deadlineMs: number
  #number: number

  constructor(options: CallerOptions) {
    this.#options = options
    this.#deadlineMs = options.deadlineMs ?? DEADLINE_MS
    this.#number = options.history.newClient()
  }

  /** A client for use before the first fault and after the last one. */
  static calm(options: CallerOptions): Caller {
    return new Caller({ ...options, deadlineMs: CALM_DEADLINE_MS })
  }

  async get(key: string): Promise<Read> {
    const { db, history } = this.#options
    const begun = { client: this.#number, invoke: history.now() }
    try {
      const value = await db.get<string>(key, { timeout: this.#deadlineMs })
      const result = value ?? null
      return { value: result, at: history.add({ ...begun, status: 'ok' }, { op: 'get', key, result }) }
    } catch (error) {
      if (!isFailure(error)) throw error
      history.failed(error.code)
      return { value: undefined, at: history.add({ ...begun, status: 'fail' }, { op: 'get', key, result: null }) }
    }
  }

  /**
   * Writes `value` to a key that is never deleted (null: reads the key), without recording it, then reads the key from
   * any replica. Returns a description if the result is older than what this client had seen; null if it is not, or a
   * call failed.
   */
  async followed(key: string, value: string | null): Promise<string | null> {
    const { db, history } = this.#options
    const limits = { timeout: this.#deadlineMs }
    try {
      const seen = value === null ? await db.getEntry(key, limits) : await db.put(key, value, limits)
      if (seen === undefined) return null
      const found = await db.getEntry(key, { ...limits, consistency: 'follower' })
      if (found !== undefined && found.version >= seen.version) return null
      return `${key}: a follower returned version ${found?.version ?? 0} to a client that had seen ${seen.version}`
    } catch (error) {
      if (!isFailure(error)) throw error
      history.failed(error.code)
      return null
    }
  }

  /**
   * Reads everything that begins with `prefix` in one scan, which determines the value of each of `keys`. Entries are
   * in the order of the scan. null: it failed.
   */
  async scan(prefix: string, keys: readonly string[]): Promise<Scanned | null> {
    const { db, history } = this.#options
    const begun = { client: this.#number, invoke: history.now(), status: 'ok' as const }
    const entries: { key: string; value: string }[] = []
    try {
      for await (const { key, value } of db.scan<string>({ prefix, timeout: this.#deadlineMs }))
        entries.push({ key: String(key), value })
    } catch (error) {
      if (!isFailure(error)) throw error
      history.failed(error.code)
      return null
    }
    const found = new Map(entries.map(({ key, value }) => [key, value]))
    const places = new Map<string, number>()
    for (const key of keys) places.set(key, history.add(begun, { op: 'get', key, result: found.get(key) ?? null }))
    return { entries, places }
  }

  put(key: string, value: string): Promise<Written> {
    return this.#write(
      async (limits) => {
        await this.#options.db.put(key, value, limits)
        return true
      },
      () => [{ op: 'put', key, value }],
    )
  }

  /** Sets all `keys` to `value` in one batch. */
  putAll(keys: readonly string[], value: string): Promise<Written> {
    const operations = keys.map((key) => ({ put: key, value }))
    return this.#write(
      async (limits) => {
        await this.#options.db.batch(operations, limits)
        return true
      },
      () => keys.map((key) => ({ op: 'put', key, value })),
    )
  }

  delete(key: string): Promise<Written> {
    return this.#write(
      async (limits) => (await this.#options.db.delete(key, limits)).deleted,
      (result) => [{ op: 'delete', key, ...(result === undefined ? {} : { result }) }],
    )
  }

  /** Writes `value` if the key has the value `expect` (null: absent). */
  cas(key: string, { expect, value }: { expect: string | null; value: string }): Promise<Written> {
    const condition = expect === null ? { ifAbsent: true as const } : { ifValue: expect }
    let found: string | null | undefined
    return this.#write(
      async (limits) => {
        try {
          await this.#options.db.put(key, value, { ...limits, ...condition, returnCurrent: true })
          return true
        } catch (error) {
          if (!isFailure(error) || error.code !== 'CONDITION_FAILED') throw error
          const { version, value: current } = (error as ConditionFailedError).current
          found = version === 0 ? null : (current as string | undefined)
          return false
        }
      },
      (result = true) => [{ op: 'cas', key, expect, value, result, ...(found === undefined ? {} : { found }) }],
    )
  }

  /** `describe` is called with undefined if the call failed or the outcome is unknown. */
  async #write(
    call: (limits: { timeout: number; signal?: AbortSignal }) => Promise<boolean>,
    describe: (done: boolean | undefined) => readonly Call[],
  ): Promise<Written> {
    const { history, random, hangUps } = this.#options
    const begun = { client: this.#number, invoke: history.now() }
    const hangUp = random() < hangUps ? new AbortController() : null
    const ended = (status: Written['status'], done: boolean | undefined): Written => {
      return { status, done, at: describe(done).map((each) => history.add({ ...begun, status }, each)) }
    }
    try {
      const calling = call({ timeout: this.#deadlineMs, ...(hangUp === null ? {} : { signal: hangUp.signal }) })
      // By then the request was written to the socket, and an answer is very unlikely.
      if (hangUp !== null) setImmediate(() => setImmediate(() => hangUp.abort()))
      return ended('ok', await calling)
    } catch (error) {
      if (!isFailure(error)) throw error
      history.failed(error.code)
      const told = ended(error.mayHaveBeenApplied ? 'info' : 'fail', undefined)
      // The abandoned call may still take effect, so this client continues under another number.
      if (told.status === 'info') this.#number = history.newClient()
      return told
    }
  }
}
