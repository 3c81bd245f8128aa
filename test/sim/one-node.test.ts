import { describe, expect, it } from 'vitest'
import type { HoldfastError } from '../../src/common/base/errors.js'
import type { RangeId } from '../../src/common/base/ids.js'
import type { Holdfast } from '../../src/client/types.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import type { SeededRandom } from '../../src/testing/simulator/world/random.js'

const DATA = 2 as RangeId
const NAMES = Array.from({ length: 20 }, (_, at) => `key ${String(at).padStart(2, '0')}`)

async function filled(seed: string) {
  const cluster = new SimCluster({ seed, nodes: 1, limits: { stateSyncEveryBytes: 1 } })
  await cluster.start()
  const db = cluster.client()
  for (const name of NAMES) await cluster.run(() => db.put(name, `of ${name}`))
  expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
  return { cluster, db }
}

/** Removes the record of this key from the disk before the node starts again. */
async function lose(cluster: SimCluster, name: string): Promise<void> {
  cluster.crash(1)
  const one = { pick: (keys: readonly string[]) => keys.find((key) => key.includes(name)) } as unknown as SeededRandom
  expect(cluster.node(1).disk.db.hide(one)).toBe(true)
  cluster.restart(1)
  expect(await cluster.runWhile(() => cluster.leaderOf(DATA) === null, 20_000)).toBe(true)
}

const codeOf = (ask: () => Promise<unknown>) => () =>
  ask().then(
    (value) => ({ value }),
    (error: unknown) => (error as HoldfastError).code,
  )

async function read(cluster: SimCluster, db: Holdfast): Promise<string[]> {
  const lost: string[] = []
  for (const name of NAMES) {
    const found = await cluster.run(codeOf(() => db.get(name)))
    if (found === 'DATA_LOSS') lost.push(name)
    else expect(found).toEqual({ value: `of ${name}` })
  }
  return lost
}

async function tokenNow(db: Holdfast): Promise<string> {
  return (await db.watch()[Symbol.asyncIterator]().next()).value.cursor
}

async function firstChanged(db: Holdfast, from: string): Promise<unknown> {
  for await (const { changes } of db.watch({ from })) if (changes.length > 0) return changes[0]!.key
  return null
}

describe('the only node with a range', () => {
  it('refuses damaged data with an error after each start, and serves the rest; a put restores a key', async () => {
    const { cluster, db } = await filled('refuses')
    await lose(cluster, NAMES[7]!)
    // For the record after it, a newer version may be missing.
    expect(await read(cluster, db)).toEqual([NAMES[7], NAMES[8]])
    await expect(cluster.run(() => db.get(NAMES[7]!))).rejects.toThrow(/range 2 .*corrupt/)
    expect(await cluster.run(codeOf(() => db.delete(NAMES[7]!)))).toBe('DATA_LOSS')
    expect(await cluster.run(codeOf(() => db.put(NAMES[7]!, 'again', { ifAbsent: true })))).toBe('DATA_LOSS')
    expect(await cluster.run(codeOf(() => db.getMany([NAMES[1]!, NAMES[8]!])))).toBe('DATA_LOSS')
    cluster.crash(1)
    cluster.restart(1)
    expect(await read(cluster, db)).toEqual([NAMES[7], NAMES[8]])
    await cluster.run(() => db.put(NAMES[7]!, `of ${NAMES[7]}`))
    expect(await read(cluster, db)).toEqual([NAMES[8]])
    expect(cluster.violations).toEqual([])
  })

  it('gives watchers the later changes of a key that was lost', async () => {
    const { cluster, db } = await filled('restored')
    await lose(cluster, NAMES[7]!)
    await read(cluster, db)
    const from = await cluster.run(() => tokenNow(db))
    await cluster.run(() => db.put(NAMES[7]!, 'again'))
    expect(await cluster.run(() => firstChanged(db, from))).toBe(NAMES[7])
  })

  it('tells watchers of a write that it cannot replay', async () => {
    const { cluster, db } = await filled('depends')
    const from = await cluster.run(() => tokenNow(db))
    const check = { check: NAMES[7]!, ifValue: `of ${NAMES[7]}` }
    await cluster.run(() => Promise.all([db.batch([check, { put: 'x', value: 1 }]), db.put('y', 1)]))
    // Replay writes another journal record than the original execution.
    cluster.node(1).disk.db.isTampered = true
    cluster.markTampered(1, DATA)
    await lose(cluster, NAMES[7]!)
    expect(await cluster.run(codeOf(() => firstChanged(db, from)))).toBe('DATA_LOSS')
    expect(cluster.violations).toEqual([])
  })

  it('scans up to the damaged records, and continues after them', async () => {
    const { cluster, db } = await filled('scans')
    await lose(cluster, NAMES[7]!)
    const found: string[] = []
    const scan = async (start: string): Promise<void> => {
      for await (const { key } of db.scan({ start, end: 'l' })) found.push(key as string)
    }
    await expect(cluster.run(() => scan('key'))).rejects.toThrow(/DATA_LOSS|corrupt/)
    expect(found).toEqual(NAMES.slice(0, 6))
    found.length = 0
    await cluster.run(() => scan(NAMES[9]!))
    expect(found).toEqual(NAMES.slice(9))
  })

  it('does not report an earlier write as done if data that its condition needed is lost: its result counts as lost too', async () => {
    const { cluster, db } = await filled('depends')
    await cluster.run(() =>
      db.batch([
        { check: NAMES[7]!, ifValue: `of ${NAMES[7]}` },
        { put: NAMES[15]!, value: 'changed' },
      ]),
    )
    // Replay will have another result than the original execution.
    cluster.markTampered(1, DATA)
    await lose(cluster, NAMES[7]!)
    expect(await read(cluster, db)).toEqual([NAMES[7], NAMES[8], NAMES[15]])
    // A refused write must change nothing, neither now nor in a replay.
    const refused = () =>
      db.batch([
        { check: NAMES[7]!, ifValue: 'x' },
        { put: NAMES[12]!, value: 'changed' },
      ])
    expect(await cluster.run(codeOf(refused))).toBe('DATA_LOSS')
    cluster.crash(1)
    cluster.restart(1)
    expect(await read(cluster, db)).toEqual([NAMES[7], NAMES[8], NAMES[15]])
  })
})
