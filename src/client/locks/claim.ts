import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import { randomBelow } from '../../common/base/ports.js'
import type { Condition } from '../../common/protocol/conditions.js'
import type { Row } from '../../common/protocol/rows.js'
import type { Put, Write } from '../../common/protocol/writes.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { decodeOrBytes } from '../data/entries.js'
import { decodeKey } from '../data/keys.js'
import { decodeValue, encodeValue } from '../data/values.js'
import { RawConditionError } from '../errors.js'
import type { ScanCondition } from '../routing/write-parts.js'
import type { Guard } from '../transactions/types.js'

const CODEC = 'msgpack'
const TRANSIENT: readonly ErrorCode[] = [
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'OVERLOADED',
  'OUTCOME_UNKNOWN',
  'CONFLICT',
]
/** The pause after a transient error. */
export const RETRY_MS = 100

/** What the key of a lock stores. `value` is that of an election's leader. */
export interface LockRecord {
  readonly holder: string
  readonly value?: unknown
}

export interface LockRequest {
  readonly key: Key
  readonly ttlMs: number
  readonly value: unknown
}

/** What a claim on a lock has to wait for. */
export interface Turn {
  /** The part of the lock's queue that must be empty. */
  readonly ahead: { readonly start: Key; readonly end: Key }
  /** The claimant's own waiter row, if it has one. Acquiring the lock deletes it. */
  readonly row: Key | null
}

/**
 * One attempt to hold a lock: a key with a TTL and a random holder id. Every write after the first is conditional on
 * that id, so a holder that was paused can neither revive its lock nor release its successor's.
 */
export class Claim {
  readonly key: Key
  readonly ttlMs: number
  /** When the last successful put was sent, on the monotonic clock. The TTL began no earlier. */
  renewedAtMs = Number.NEGATIVE_INFINITY
  readonly #core: ClientCore
  readonly #put: Put
  readonly #isHeld: Condition

  constructor(core: ClientCore, { key, ttlMs, value }: LockRequest) {
    this.#core = core
    this.key = key
    this.ttlMs = ttlMs
    const holder = randomId(core)
    const record: LockRecord = value === undefined ? { holder } : { holder, value }
    const stored = { key, codec: CODEC, value: encodeValue(record, CODEC) } as const
    this.#put = { kind: 'put', ...stored, ttlMs }
    this.#isHeld = { kind: 'value', ...stored }
  }

  get guard(): Guard {
    return { check: decodeKey(this.key), ifValue: decodeValue(this.#put.value, CODEC), codec: CODEC }
  }

  get msUntilRenewal(): number {
    return Math.max(0, this.renewedAtMs + this.ttlMs / 3 - this.#core.clock.monotonicMs())
  }

  /**
   * Returns the fencing token, or null if the key is taken or an earlier waiter is left. Exclusion depends only on the
   * key, so it also holds against clients that know nothing of the queue.
   */
  acquire(turn: Turn | null, call: CoreCallOptions): Promise<Version | null> {
    const isFree: Condition = { kind: 'absent', key: this.key }
    if (turn === null) return this.#putIf([isFree], call)
    const { ahead, row } = turn
    const isNext: ScanCondition = {
      kind: 'span',
      key: ahead.start,
      end: ahead.end,
      count: 0,
      since: NO_VERSION,
      keys: [],
    }
    return this.#putIf([isFree, isNext], call, row === null ? [] : [{ kind: 'delete', key: row }])
  }

  /** Returns false if the lock is lost. It overtakes the holder's own backlog, which may be longer than the TTL. */
  async renew(call: CoreCallOptions): Promise<boolean> {
    return (await this.#putIf([this.#isHeld], { ...call, isUrgent: true })) !== null
  }

  async release(): Promise<void> {
    await this.#writeIf([this.#isHeld], [{ kind: 'delete', key: this.key }], {})
  }

  async #putIf(conditions: Condition[], call: CoreCallOptions, otherWrites: Write[] = []): Promise<Version | null> {
    const sentAtMs = this.#core.clock.monotonicMs()
    const version = await this.#writeIf(conditions, [this.#put, ...otherWrites], call)
    if (version !== null) this.renewedAtMs = sentAtMs
    return version
  }

  async #writeIf(conditions: Condition[], writes: Write[], call: CoreCallOptions): Promise<Version | null> {
    const returnCurrent = conditions[0]!.kind === 'absent'
    try {
      return (await this.#core.write({ conditions, writes, returnCurrent }, call)).version
    } catch (error) {
      if (!(error instanceof RawConditionError)) throw error
      for (const { value, codec } of error.failed) if (value !== null) decodeRecord({ key: this.key, value, codec })
      return null
    }
  }
}

export function randomId({ random }: ClientCore): string {
  return Array.from({ length: 24 }, () => randomBelow(random, 36).toString(36)).join('')
}

/** @throws HoldfastError `FAILED_PRECONDITION` if the row is ordinary data, which a waiter would wait for forever. */
export function decodeLock(row: Row): LockRecord {
  if (row.expiresAt === undefined) throw notALock(row.key)
  return decodeRecord(row)
}

function decodeRecord(row: Pick<Row, 'key' | 'value' | 'codec'>): LockRecord {
  const record = decodeOrBytes(row).value as LockRecord | null
  if (typeof record?.holder !== 'string') throw notALock(row.key)
  return record
}

function notALock(key: Key): HoldfastError {
  const message = `the key ${formatKey(key)} holds a value that is not a lock; give the lock a key of its own`
  return new HoldfastError('FAILED_PRECONDITION', message)
}

export function isTransient(error: unknown): error is HoldfastError {
  return error instanceof HoldfastError && TRANSIENT.includes(error.code)
}
