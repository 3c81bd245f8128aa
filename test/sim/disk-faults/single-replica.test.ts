import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/types.js'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const DATA = 2 as RangeId
const KEYS = Array.from({ length: 20 }, (_, at) => `key ${String(at).padStart(2, '0')}`)

async function startWithData(seed: string) {
  const cluster = new SimCluster({ seed, nodes: 1, limits: { stateSyncEveryBytes: 1 } })
  await cluster.start()
  const db = cluster.client()
  for (const name of KEYS) await cluster.run(() => db.put(name, `of ${name}`))
  expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
  return { cluster, db }
}

/** Crashes the node, removes the record of one key from its disk, and restarts it. */
async function loseRecord(cluster: SimCluster, name: string): Promise<void> {
  cluster.crash(1)
  const fixedChoice = {
    pick: (keys: readonly string[]) => keys.find((key) => key.includes(name)),
  } as unknown as SeededRandom
  expect(cluster.node(1).disk.db.hide(fixedChoice)).toBe(true)
  cluster.restart(1)
  expect(await cluster.runWhile(() => cluster.leaderOf(DATA) === null, 20_000)).toBe(true)
}

const valueOrCode = (call: () => Promise<unknown>) => () =>
  call().then(
    (value) => ({ value }),
    (error: unknown) => (error as HoldfastError).code,
  )

async function findLostKeys(cluster: SimCluster, db: Holdfast): Promise<string[]> {
  const lost: string[] = []
  for (const name of KEYS) {
    const found = await cluster.run(valueOrCode(() => db.get(name)))
    if (found === 'DATA_LOSS') lost.push(name)
    else expect(found).toEqual({ value: `of ${name}` })
  }
  return lost
}

async function currentCursor(db: Holdfast): Promise<string> {
  return (await db.watch()[Symbol.asyncIterator]().next()).value.cursor
}

async function firstChangedKey(db: Holdfast, from: string): Promise<unknown> {
  for await (const { changes } of db.watch({ from })) if (changes.length > 0) return changes[0]!.key
  return null
}

describe('the only replica of a range', () => {
  async function startWithLostRecord() {
    const started = await startWithData('refuses')
    await loseRecord(started.cluster, KEYS[7]!)
    // The next key counts as lost too, because the missing record could have been a newer version of it.
    expect(await findLostKeys(started.cluster, started.db)).toEqual([KEYS[7], KEYS[8]])
    return started
  }

  it('fails with DATA_LOSS for every call that depends on a corrupt key', async () => {
    const { cluster, db } = await startWithLostRecord()
    await expect(cluster.run(() => db.get(KEYS[7]!))).rejects.toThrow(/range 2 .*corrupt/)
    expect(await cluster.run(valueOrCode(() => db.delete(KEYS[7]!)))).toBe('DATA_LOSS')
    expect(await cluster.run(valueOrCode(() => db.put(KEYS[7]!, 'again', { ifAbsent: true })))).toBe('DATA_LOSS')
    expect(await cluster.run(valueOrCode(() => db.getMany([KEYS[1]!, KEYS[8]!])))).toBe('DATA_LOSS')
    expect(cluster.violations).toEqual([])
  })

  it('remembers corrupt keys after a restart, until a put restores them', async () => {
    const { cluster, db } = await startWithLostRecord()
    cluster.crash(1)
    cluster.restart(1)
    expect(await findLostKeys(cluster, db)).toEqual([KEYS[7], KEYS[8]])
    await cluster.run(() => db.put(KEYS[7]!, `of ${KEYS[7]}`))
    expect(await findLostKeys(cluster, db)).toEqual([KEYS[8]])
    expect(cluster.violations).toEqual([])
  })

  it('delivers later changes of a lost key to watchers', async () => {
    const { cluster, db } = await startWithData('restored')
    await loseRecord(cluster, KEYS[7]!)
    await findLostKeys(cluster, db)
    const from = await cluster.run(() => currentCursor(db))
    await cluster.run(() => db.put(KEYS[7]!, 'again'))
    expect(await cluster.run(() => firstChangedKey(db, from))).toBe(KEYS[7])
  })

  it('reports DATA_LOSS to watchers for a write that it cannot replay', async () => {
    const { cluster, db } = await startWithData('depends')
    const from = await cluster.run(() => currentCursor(db))
    const check = { check: KEYS[7]!, ifValue: `of ${KEYS[7]}` }
    await cluster.run(() => Promise.all([db.batch([check, { put: 'x', value: 1 }]), db.put('y', 1)]))
    // Tell the checkers that replay will write a different change log record than the original execution.
    cluster.node(1).disk.db.isTampered = true
    cluster.markTampered(1, DATA)
    await loseRecord(cluster, KEYS[7]!)
    expect(await cluster.run(valueOrCode(() => firstChangedKey(db, from)))).toBe('DATA_LOSS')
    expect(cluster.violations).toEqual([])
  })

  it('can be scanned up to the corrupt records, and from after them', async () => {
    const { cluster, db } = await startWithData('scans')
    await loseRecord(cluster, KEYS[7]!)
    const found: string[] = []
    const scan = async (start: string): Promise<void> => {
      for await (const { key } of db.scan({ start, end: 'l' })) found.push(key as string)
    }
    await expect(cluster.run(() => scan('key'))).rejects.toThrow(/DATA_LOSS|corrupt/)
    expect(found).toEqual(KEYS.slice(0, 6))
    found.length = 0
    await cluster.run(() => scan(KEYS[9]!))
    expect(found).toEqual(KEYS.slice(9))
  })

  it('treats the keys of a replayed write as lost if its condition depends on a lost key', async () => {
    const { cluster, db } = await startWithData('depends')
    await cluster.run(() =>
      db.batch([
        { check: KEYS[7]!, ifValue: `of ${KEYS[7]}` },
        { put: KEYS[15]!, value: 'changed' },
      ]),
    )
    // Tell the checkers that replay will have a different result than the original execution.
    cluster.markTampered(1, DATA)
    await loseRecord(cluster, KEYS[7]!)
    expect(await findLostKeys(cluster, db)).toEqual([KEYS[7], KEYS[8], KEYS[15]])
    // A rejected write must change nothing, neither now nor when it is replayed.
    const rejectedWrite = () =>
      db.batch([
        { check: KEYS[7]!, ifValue: 'x' },
        { put: KEYS[12]!, value: 'changed' },
      ])
    expect(await cluster.run(valueOrCode(rejectedWrite))).toBe('DATA_LOSS')
    cluster.crash(1)
    cluster.restart(1)
    expect(await findLostKeys(cluster, db)).toEqual([KEYS[7], KEYS[8], KEYS[15]])
  })
})
