import { afterEach, expect, it, vi } from 'vitest'
import { statusSummary } from '../../../cli/output/status-tables.js'
import { type Descriptor, voterNodes } from '../../../src/common/base/descriptor.js'
import { MetaIndex } from '../../../src/store/replicas/node/index/meta-index.js'
import { findGapOrOverlap } from '../../../src/testing/simulator/checkers/spans.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import { MergeFixture, MergeNetwork } from '../ranges/merge-fixture.js'

const KEYS = [...'abcdefghij']

afterEach(() => {
  vi.restoreAllMocks()
})

type Loss = 'left' | 'right' | 'both'

/** Finds neighbours, and two nodes without which exactly the named ranges have no majority. */
function chooseVictims(fixture: MergeFixture, loss: Loss) {
  const pairs = [1, 2, 3, 4].flatMap((a) => [2, 3, 4, 5].filter((b) => b > a).map((b) => [a, b]))
  const loses = (range: Descriptor, lost: number[]) => lost.every((id) => voterNodes(range).some((node) => node === id))
  for (const [at, key] of KEYS.slice(0, -1).entries()) {
    const [left, right] = [fixture.rangeOf(key), fixture.rangeOf(KEYS[at + 1]!)]
    const lost = pairs.find(
      (each) => loses(left, each) === (loss !== 'right') && loses(right, each) === (loss !== 'left'),
    )
    if (lost !== undefined) return { left, right, lost, keys: [key, KEYS[at + 1]!] }
  }
  throw new Error('no two neighbours are placed as the test needs')
}

it.each<Loss>(['left', 'right', 'both'])(
  'every key has one owner after a recovery in the middle of a merge, if the majority of %s is lost',
  async (loss) => {
    const network = new MergeNetwork(() => true)
    // The answers of the right range arrive at the worst time: just as its keys get a new owner.
    const log = (_: string, message: string) => {
      if (message === 'range recovered') for (const { deliver } of network.held) deliver()
    }
    const fixture = await MergeFixture.start({ nodes: 5, replicas: 3, logger: { log } })
    const { cluster, db } = fixture
    await fixture.drain(KEYS)
    await cluster.runFor(30_000)
    const { left, lost, keys } = chooseVictims(fixture, loss)
    network.holds = ({ type, range }) => type === 'retireAnswer' || (type === 'mergeOffer' && range !== left.range)
    await fixture.waitFor(() => network.has('retireAnswer'), 120_000)
    await cluster.runFor(1_000)
    network.held.splice(0, Number.POSITIVE_INFINITY, ...network.take('retireAnswer'))
    for (const id of lost) cluster.crash(id)
    await cluster.runFor(5_000)

    await cluster.run(() => db.cluster.recover({ lost }), 120_000)
    for (const key of keys) await cluster.run(() => db.put(key, 'served'))
    await cluster.runFor(5_000)
    expect(await cluster.run(() => cluster.client().getMany(keys))).toEqual(['served', 'served'])
    expect(findGapOrOverlap([...descriptorsOf(cluster.nodes).values()])).toBeNull()
    expect(fixture.rangeOf(keys[0]!).lastMerge).toBeUndefined()
    expect(cluster.violations).toEqual([])
  },
)

it('the status names a neighbour without a leader for which a merge waits', async () => {
  const network = new MergeNetwork(() => true)
  const fixture = await MergeFixture.start({ nodes: 5, replicas: 3 })
  const { cluster, db } = fixture
  await fixture.drain(KEYS)
  await cluster.runFor(30_000)
  const { left, lost } = chooseVictims(fixture, 'right')
  network.holds = ({ type, range }) => type !== 'mergeOffer' || range !== left.range
  await fixture.waitFor(() => network.has('retireRequest'), 120_000)
  for (const id of lost) cluster.crash(id)
  await cluster.runFor(5_000)
  const summary = statusSummary(await cluster.run(() => db.cluster.status()), null)
  expect(summary).toMatch(/The neighbour \d+ has no leader: start its nodes/)
})

it('a range that retires for a neighbour that a recovery has replaced shows in the status, and is recovered', async () => {
  const network = new MergeNetwork(() => true)
  const fixture = await MergeFixture.start({ nodes: 5, replicas: 3 })
  const { cluster, db } = fixture
  await fixture.drain(KEYS)
  await cluster.runFor(30_000)
  const { left, right, lost, keys } = chooseVictims(fixture, 'left')
  network.holds = ({ type, range }) => type !== 'mergeOffer' || range !== left.range
  await fixture.waitFor(() => network.has('retireRequest'), 120_000)
  await cluster.runFor(1_000)
  const requests = network.take('retireRequest')
  network.holds = ({ type }) => type === 'mergeOffer'
  for (const id of lost) cluster.crash(id)
  await cluster.runFor(5_000)
  await cluster.run(() => db.cluster.recover({ lost }), 120_000)
  await cluster.run(() => db.put(keys[0]!, 'kept'))
  await cluster.runFor(5_000)

  // The requests reach nodes whose index still shows the replaced neighbour.
  const outdated = vi.spyOn(MetaIndex.prototype, 'leftOf').mockReturnValue(left)
  for (const { deliver } of requests) deliver()
  await cluster.runFor(1_000)
  outdated.mockRestore()
  await cluster.runFor(5_000)
  const merging = async () =>
    (await db.cluster.status()).ranges.filter(({ isMerging }) => isMerging).map(({ id }) => id)
  expect(await cluster.run(merging)).toEqual([right.range])
  const summary = statusSummary(await cluster.run(() => db.cluster.status()), null)
  expect([summary.includes('`holdfast recovery plan`'), summary.includes('has no leader')]).toEqual([true, false])
  expect((await cluster.run(() => db.cluster.planRecovery())).spans).toHaveLength(1)

  await cluster.run(() => db.cluster.recover({ lost }), 120_000)
  await cluster.run(() => db.put(keys[1]!, 'served'))
  await cluster.runFor(5_000)
  expect(await cluster.run(() => cluster.client().getMany(['!', ...keys]))).toEqual(['stays', 'kept', 'served'])
  expect(await cluster.run(merging)).toEqual([])
  expect(findGapOrOverlap([...descriptorsOf(cluster.nodes).values()])).toBeNull()
  expect(cluster.violations).toEqual([])
})
