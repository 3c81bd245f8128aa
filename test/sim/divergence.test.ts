import { describe, expect, it } from 'vitest'
import type { RangeId, Version } from '../../src/common/base/ids.js'
import type { LimitValues } from '../../src/common/base/limits.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { injectDivergentRecord } from '../../src/testing/simulator/faults/divergent-record.js'
import { rawKey } from '../../src/testing/simulator/workload/registers.js'

const DATA = 2 as RangeId

interface Line {
  readonly message: string
  readonly what: unknown
}

async function started(seed: string, limits: Partial<LimitValues> = {}) {
  const lines: Line[] = []
  const log = (_level: string, message: string, fields?: Readonly<Record<string, unknown>>) =>
    lines.push({ message, what: fields?.reason })
  const cluster = new SimCluster({ seed, syncMsMax: 2, limits, logger: { log } })
  await cluster.start()
  const givenUp = () => lines.filter(({ message }) => message.startsWith('a replica has lost its state'))
  return { cluster, db: cluster.client(), givenUp }
}

/** Stops a node cleanly: everything that it applied is in a checkpoint, and its log has only what is needed. */
async function stop(cluster: SimCluster, id: number): Promise<void> {
  const { store, listener } = cluster.node(id)
  let stopped = false
  listener!.process.enter(() =>
    store!.stop(() => {
      stopped = true
    }),
  )
  expect(await cluster.runWhile(() => !stopped, 5_000)).toBe(true)
  cluster.crash(id)
}

function isWhole(cluster: SimCluster): boolean {
  const replicas = cluster.nodes.map(({ store }) => store?.replica(DATA))
  return cluster.isCaughtUp && replicas.every((replica) => replica?.hasState === true)
}

/** One follower has the old value of `k`, the others have a new one, and nobody has noticed the difference. */
async function diverged(
  { cluster, db, givenUp }: Awaited<ReturnType<typeof started>>,
  { value, write }: { value: string; write(): Promise<unknown> } = {
    value: 'evil',
    write: () => db.put('k', 'new', { ifValue: 'old' }),
  },
) {
  const { version } = await cluster.run(() => db.put('k', 'old'))
  await cluster.run(() => db.put('z', 'behind'))
  await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
  const leader = cluster.leaderOf(DATA)!
  const victim = [1, 2, 3].find((id) => id !== leader)!
  const { storage } = cluster.node(victim).store!.replica(DATA)!.storages[0]!
  await stop(cluster, victim)
  const other = {
    key: rawKey('k'),
    version: (version + 1) as Version,
    codec: 'utf8',
    value: Buffer.from(value),
  } as const
  injectDivergentRecord(cluster, { node: victim, range: DATA, storage }, other)
  await cluster.runFor(100)
  cluster.restart(victim)
  await cluster.runWhile(() => !cluster.isCaughtUp, 10_000)

  // The write succeeds on two replicas and fails on the third.
  await cluster.run(write)
  await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
  const replicas = cluster.nodes.map(({ store }) => store!.replica(DATA)!)
  expect(new Set(replicas.map(({ machine }) => machine.bookkeeping.digest)).size).toBe(2)
  expect(givenUp()).toEqual([])
  return { victim, storage, replicas }
}

describe('a replica whose state has diverged', () => {
  it('is detected by comparing digests, gives up its state with a log message, and gets that of the others', async () => {
    const all = await started('divergence')
    const { cluster, db, givenUp } = all
    const { victim, storage, replicas } = await diverged(all)
    const lead = cluster.node(cluster.leaderOf(DATA)!)
    lead.listener!.process.enter(() => lead.store!.compareDigests(DATA))
    const struck = cluster.node(victim).store!.replica(DATA)!
    expect(await cluster.runWhile(() => struck.hasState, 2_000)).toBe(true)
    expect(givenUp().map(({ what }) => what)).toEqual([
      expect.stringMatching(/^its state differs from that of the other replicas at entry \d+$/),
    ])
    expect(await cluster.runWhile(() => !isWhole(cluster), 20_000)).toBe(true)
    expect(struck.storages.map((each) => each.storage)).not.toContain(storage)
    expect(new Set(replicas.map(({ machine }) => machine.bookkeeping.digest)).size).toBe(1)
    cluster.crash([1, 2, 3].find((id) => id !== victim)!)
    expect(await cluster.run(() => db.getMany(['k', 'z']))).toEqual(['new', 'behind'])
    expect(cluster.violations).toEqual([])
  })

  it('remembers nothing afterwards of a request that it alone executed', async () => {
    const all = await started('alone')
    const { cluster, db, givenUp } = all
    await diverged(all, { value: '5', write: () => db.increment('k').catch(() => 'it is no number') })
    const lead = cluster.node(cluster.leaderOf(DATA)!)
    lead.listener!.process.enter(() => lead.store!.compareDigests(DATA))
    expect(await cluster.runWhile(() => givenUp().length === 0 || !isWhole(cluster), 20_000)).toBe(true)
    const remembered = cluster.nodes.map(({ store }) => store!.replica(DATA)!.machine.sessions.dump())
    expect(remembered).toEqual(Array(3).fill(remembered[lead.id - 1]))
    expect(cluster.violations).toEqual([])
  })

  it("is detected after it was down: recent writes can't be added to its state", async () => {
    const all = await started('away', { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1 })
    const { cluster, db, givenUp } = all
    const { victim, storage } = await diverged(all)
    cluster.crash(victim)
    for (const key of ['a', 'b']) await cluster.run(() => db.put(key, 'since'))
    await cluster.runFor(3_000)
    cluster.restart(victim)
    expect(await cluster.runWhile(() => givenUp().length === 0 || !isWhole(cluster), 20_000)).toBe(true)
    expect(givenUp()).toHaveLength(1)
    expect(cluster.node(victim).store!.replica(DATA)!.storages[0]!.storage).not.toBe(storage)
    cluster.crash([1, 2, 3].find((id) => id !== victim)!)
    expect(await cluster.run(() => db.getMany(['k', 'a', 'z']))).toEqual(['new', 'since', 'behind'])
    expect(cluster.violations).toEqual([])
  })
})

describe('a damaged entry that no other replica has any more', () => {
  it('makes the replica give up its state, and a snapshot restores it', async () => {
    const { cluster, db, givenUp } = await started('nobody')
    await cluster.run(() => db.put('b', 'DAMAGE ME'))
    await cluster.run(() => db.put('c', 'behind'))
    await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
    await cluster.runFor(1_000)
    // Two nodes write checkpoints and truncate their logs; the third one must replay its own log.
    await stop(cluster, 1)
    await stop(cluster, 2)
    cluster.crash(3)
    const { files } = cluster.node(3).disk
    let flipped = 0
    for (const path of files.paths().filter((each) => each.startsWith('wal/'))) {
      const bytes = files.contents(path)
      const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf('DAMAGE ME')
      if (at < 0) continue
      bytes[at]! ^= 1
      flipped++
    }
    expect(flipped).toBe(1)
    for (const id of [1, 2, 3]) cluster.restart(id)
    expect(await cluster.runWhile(() => givenUp().length === 0, 20_000)).toBe(true)
    expect(givenUp().map(({ what }) => what)).toEqual([
      expect.stringMatching(/^entry \d+ of its Raft log is corrupt, and no other replica has it$/),
    ])
    expect(await cluster.runWhile(() => !isWhole(cluster), 20_000)).toBe(true)
    expect(cluster.node(3).store!.replica(DATA)!.stateEpoch).toBeGreaterThan(0)
    await cluster.run(() => db.put('d', 'after'))
    cluster.crash(1)
    expect(await cluster.run(() => db.getMany(['b', 'c', 'd']))).toEqual(['DAMAGE ME', 'behind', 'after'])
    expect(cluster.violations).toEqual([])
  })
})
