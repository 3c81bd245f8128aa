import { ok } from 'node:assert'
import type { ClientCore } from '../../../src/client/core.js'
import { decodeValue } from '../../../src/client/data/values.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type Holdfast, HoldfastError, type Lock } from '../../../src/client/index.js'
import type { LockRecord } from '../../../src/client/locks/claim.js'
import { queueKeysOf } from '../../../src/client/locks/queue-keys.js'
import type { Key, Version } from '../../../src/common/base/ids.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import type { Workload, World } from '../transactions/world.js'

const LOCK = 'b/lock'
/** Holders write their tokens here. A split moves it to another range than the lock. */
const RESOURCE = 'c/resource'
const TTL_MS = 1_000

/** Clients compete for a lock. They are paused or die while they hold it, and write without looking at its signal. */
export class LockHolders implements Workload {
  readonly #world: World
  readonly #rowsByHolder = new Map<string, Key>()

  constructor(world: World) {
    this.#world = world
  }

  run(): Promise<unknown> {
    return this.#world.repeat(3, () => this.#hold().catch((error) => this.#countError(error)))
  }

  async #hold(): Promise<void> {
    const world = this.#world
    const { random } = world
    const { core, process } = world.cluster.clientCore()
    this.#observeAttempts(core)
    const db = new HoldfastClient(core, 'msgpack')
    try {
      const lock = await db.lock(LOCK, { ttl: TTL_MS, timeout: random.pick([30, 3_000, 3_000]) })
      await this.#write(db, lock)
      if (random.chance(0.1)) return world.count('holders that died')
      if (random.chance(0.3)) process.pause()
      await world.sleep(random.between(0, process.isPaused ? 3 * TTL_MS : TTL_MS / 2))
      if (process.isPaused) process.resume()
      await world.jitter()
      await this.#write(db, lock)
      await lock.release()
    } finally {
      core.close()
    }
  }

  async #write(db: Holdfast, { guard, token }: Lock): Promise<void> {
    const written: Promise<unknown> = this.#world.random.chance(0.5)
      ? db.batch([guard, { put: RESOURCE, value: token }])
      : db.transaction((tx) => {
          tx.check(guard)
          tx.put(RESOURCE, token)
        })
    await written.then(
      () => this.#world.count('guarded writes'),
      (error) => this.#countError(error),
    )
  }

  #countError(error: unknown): void {
    if (
      !(error instanceof HoldfastError) ||
      ['INVALID_ARGUMENT', 'FAILED_PRECONDITION', 'INTERNAL'].includes(error.code)
    )
      throw error
    this.#world.count(`holder got ${error.code}`)
  }

  /** No waiter row before the acquirer's own may exist. If it has never joined the queue, no row at all may exist. */
  #checkTurn(version: Version): void {
    const { records } = this.#world.cluster
    const { start, end } = queueKeysOf(rawKey(LOCK))!
    const { holder } = decodeValue(records.newest(rawKey(LOCK), version)!.value!, 'msgpack') as LockRecord
    const own = this.#rowsByHolder.get(holder)
    const overtaken = records.visible({ start, end: own ?? end }, version).size
    if (own !== undefined) this.#world.count('locks acquired from the queue')
    ok(overtaken === 0, `the acquisition at version ${version} overtook ${overtaken} waiters`)
  }

  /** Notes the waiter row with which each attempt is made. The log does not show it if it has just expired. */
  #observeAttempts(core: ClientCore): void {
    const write = core.write.bind(core)
    core.write = (batch, call) => {
      const [put, row] = batch.writes
      if (put?.kind === 'put' && put.key === rawKey(LOCK) && row !== undefined)
        this.#rowsByHolder.set((decodeValue(put.value, put.codec) as LockRecord).holder, row.key)
      return write(batch, call)
    }
  }

  /** Each guarded write must lie between the put that is its token and the next delete, so tokens never decrease. */
  async check(): Promise<void> {
    const { records } = this.#world.cluster
    const history = records.recordsOf(rawKey(LOCK))
    const acquisitions = history.filter(({ value }, at) => value !== null && !history[at - 1]?.value)
    for (const { version } of acquisitions) this.#checkTurn(version)
    for (const { version, value, codec } of records.recordsOf(rawKey(RESOURCE))) {
      const token = decodeValue(value!, codec)
      const current = records.newest(rawKey(LOCK), version)?.value
        ? acquisitions.findLast((each) => each.version < version)?.version
        : 'none'
      ok(
        token === current,
        `the holder of token ${token} wrote at version ${version}, when the current token was ${current}`,
      )
    }
  }
}
