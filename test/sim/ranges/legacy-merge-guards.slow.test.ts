import { afterEach, expect, it, vi } from 'vitest'
import { dropReports, MergeFixture, overwrite, SHORT_LOGS, split } from './merge-fixture.js'

/** Long enough for an empty range to merge if nothing holds it back. */
const MERGE_MS = 12_000

afterEach(() => {
  vi.restoreAllMocks()
})

it('a range absorbs nothing while a node that is up has yet to create its replica', async () => {
  const fixture = await MergeFixture.start({ rare: {}, limits: SHORT_LOGS })
  const { cluster, db } = fixture
  await cluster.runFor(500)
  cluster.crash(3)
  for (const key of 'tv') await split(fixture, key)
  await overwrite(fixture, '!tv')
  const node = cluster.node(3)
  const receive = node.receive.bind(node)
  const withoutSnapshots = vi.spyOn(node, 'receive').mockImplementation((from, packet) => {
    if (packet.kind !== 'frame') return receive(from, packet)
    const messages = packet.frame.messages.filter(({ type }) => type !== 'snapshotOffer')
    return receive(from, { ...packet, frame: { ...packet.frame, messages } })
  })
  cluster.restart(3)
  await cluster.run(() => db.batch([{ delete: 't' }, { delete: 'v' }]))
  await cluster.runFor(MERGE_MS)
  expect(cluster.merges).toBe(0)
  withoutSnapshots.mockRestore()
  await fixture.expectSettled(2)
})

it.each([
  { hidden: 'its only child', boundaries: 'r' },
  { hidden: 'the first of its two children', boundaries: 'rm' },
])('a range that has merged and split is not absorbed while the index lacks $hidden', async ({ boundaries }) => {
  const fixture = await MergeFixture.start({ rare: {} })
  const { cluster, db } = fixture
  await fixture.drain(['l', 'r'])
  const publishAll = dropReports(({ span, lastMerge }) => lastMerge !== undefined && span.end === null)
  await fixture.waitFor(() => fixture.ranges === 2)
  await overwrite(fixture, boundaries)
  for (const key of boundaries) await split(fixture, key)
  await cluster.run(() => db.delete('!'))
  await cluster.runFor(MERGE_MS)
  expect(cluster.merges).toBe(1)
  publishAll()
  await fixture.waitFor(() => cluster.merges === 2)
})
