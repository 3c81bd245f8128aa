import { ok } from 'node:assert'
import { decodeValue } from '../../../src/client/data/values.js'
import type { Transaction } from '../../../src/client/index.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import type { Caller, Workload, World } from './world.js'

/** These keys sort before and after those of the other workloads, so they are in different ranges. */
const SOURCE = '!source'
const COPY = '~copy'
const BULK_PREFIXES = ['!bulk/', '~bulk/']
const BULK_KEYS = Array.from({ length: 1_100 }, (_, n) => `${BULK_PREFIXES[n % 2]}${n}`)

/**
 * Copies a busy counter in slow transactions, which need their reservations renewed. In some runs, one of them also has
 * more writes than a get has keys.
 */
export class SlowCopier implements Workload {
  readonly #world: World
  #bulkCallsLeft: number

  constructor(world: World) {
    this.#world = world
    this.#bulkCallsLeft = world.random.chance(0.25) ? 2 : 0
  }

  run(): Promise<unknown> {
    const world = this.#world
    const increment = async (caller: Caller) => {
      await caller.call('busy increment', (db, options) => db.increment(SOURCE, 1, options))
      await world.sleep(300)
    }
    return Promise.all([world.repeat(1, increment), world.repeat(1, (caller) => this.#copy(caller))])
  }

  #copy(caller: Caller): Promise<unknown> {
    const world = this.#world
    const isBulk = this.#bulkCallsLeft > 0 && world.random.chance(0.5)
    if (isBulk) this.#bulkCallsLeft--
    const callbackMs = world.random.pick([600, 1_200, 2_000])
    const copy = async (tx: Transaction) => {
      const value = (await tx.get(SOURCE)) ?? 0
      await world.sleep(callbackMs)
      for (const key of isBulk ? [COPY, ...BULK_KEYS] : [COPY]) tx.put(key, value)
    }
    return caller.call(isBulk ? 'bulk copy' : 'slow copy', (db, { signal }) =>
      db.transaction(copy, { signal, timeout: 8_000 }),
    )
  }

  /** Each copy has the value that the source had at its version, and a bulk copy is complete. */
  async check(): Promise<void> {
    const { records } = this.#world.cluster
    for (const { version, value, codec } of records.recordsOf(rawKey(COPY))) {
      const source = records.newest(rawKey(SOURCE), version)
      const expected = source === undefined ? 0 : decodeValue(source.value!, source.codec)
      ok(decodeValue(value!, codec) === expected, `the copy at version ${version} differs from its source, ${expected}`)
    }
    const histories = new Set(
      BULK_KEYS.map((key) =>
        records
          .recordsOf(rawKey(key))
          .map(({ version }) => version)
          .join(),
      ),
    )
    ok(
      histories.size === 1,
      `a bulk copy was applied in part: its keys have the versions ${[...histories].join(' or ')}`,
    )
  }
}
