import { describe, expect, it } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { PublishCommand } from '../../../src/store/kv/types.js'
import { MetaIndex } from '../../../src/store/replicas/node/index/meta-index.js'
import { MetaPublisher } from '../../../src/store/replicas/node/index/meta-publisher.js'
import type { Proposal } from '../../../src/store/replicas/replica/proposals.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { replicaCodec } from '../../../src/store/storage/codec/replica-codec.js'
import { StoreHarness } from './harness.js'
import { Client, k, v } from './requests.js'

const node = { node: 1 as NodeId, clientAddress: 'a:1', peerAddress: 'a:2', pid: 1 }

function rangeOf(range: number, start: string, end: string): Descriptor {
  const replicas = [{ replica: 1 as ReplicaId, node: 1 as NodeId, role: 'voter' as const }]
  const place = { generation: 1 as Generation, epoch: 1, nextReplica: 2 as ReplicaId }
  return { range: range as RangeId, span: { start: k(start), end: k(end) }, replicas, ...place }
}

const long = (at: number) => String(at).padStart(4, '0').padEnd(1_000, '.')

describe('the ranges of a cluster whose keys are long', () => {
  const reportBytesMax = 10_000

  /** Everything that was written to the meta range's log. */
  function publishes(harness: StoreHarness): readonly { readonly bytes: number; readonly ranges: readonly number[] }[] {
    const items = harness.batches.flatMap((batch) => batch.items)
    const entries = items.flatMap((item) => (item.kind === 'entries' && item.range === META_RANGE ? item.entries : []))
    return entries.flatMap(({ kind, payload }) => {
      if (kind !== 'commands') return []
      const commands = replicaCodec
        .decodeCommands(payload)
        .filter((each): each is PublishCommand => each.kind === 'publish')
      const ranges = commands.flatMap(({ descriptors }) => descriptors.map(({ range }) => range))
      return ranges.length === 0 ? [] : [{ bytes: payload.length, ranges }]
    })
  }

  it('are published in bounded batches after bootstrap, however many are reported together', async () => {
    const harness = await StoreHarness.open({ limits: { reportBytesMax }, splitAt: [long(1), long(2)] })
    await harness.waitForLeadership(META_RANGE)
    const reported = Array.from({ length: 60 }, (_, at): Descriptor => {
      return rangeOf(100 + at, long(at + 10), long(at + 11))
    })
    for (let from = 0; from < reported.length; from += 20) {
      harness.receive(1, { type: 'report', descriptors: reported.slice(from, from + 20), nodes: [] })
    }
    await harness.runFor(2_000)
    const [first, ...others] = publishes(harness)
    expect(first!.ranges).toEqual([1, 2, 3, 4])
    expect(Math.max(...others.map(({ bytes }) => bytes))).toBeLessThan(reportBytesMax + 100)
    const published = others.flatMap(({ ranges }) => ranges).sort((a, b) => a - b)
    expect(published).toEqual(reported.map(({ range }) => range))
  })

  it('are returned to clients in pages that fit into a reply', async () => {
    const harness = await StoreHarness.open({ limits: { routesMax: 3 }, splitAt: [long(1), long(2), long(3), long(4)] })
    const client = new Client()
    const request = { kind: 'routes', id: 1, timeoutMs: 1_000, from: k(''), limit: 100 } as const
    await harness.submitAndWait(client, request)
    expect(client.reply(request)).toMatchObject({ routes: [{}, {}, {}] })
  })
})

describe('a meta index that was unreadable at startup', () => {
  it('is republished only until that succeeds, even though no record changes', () => {
    const bootstrap = { ranges: [rangeOf(META_RANGE, '', '1'), rangeOf(2, '1', '2')], nodes: [node] }
    const settle: (() => void)[] = []
    const replicas = bootstrap.ranges.map((descriptor) => ({
      ...{ descriptor, isLeader: true },
      proposals: { offer: (proposal: Proposal) => settle.push(() => proposal.settle({ kind: 'done', version: v(9) })) },
    }))
    const publisher = new MetaPublisher({
      ...{
        limits,
        bootstrap,
        self: () => node,
        index: new MetaIndex(),
        others: () => [],
        send: () => {},
        markActive: () => {},
      },
      isFenced: () => false,
      replicas: new Map(replicas.map((each) => [each.descriptor.range, each as unknown as Replica])),
    })
    for (let tick = 1; tick <= 10; tick++) {
      publisher.report(tick, replicas as unknown as Replica[])
      settle.at(-1)!()
    }
    // First all initial ranges and nodes, then the node that was reported meanwhile.
    expect(settle).toHaveLength(2)
  })
})

describe('a replica without a leader', () => {
  /** `mergedAt` is the generation at which range 2 has merged. */
  function known(range: number, [start, end]: string, generation: number, mergedAt?: number): Descriptor {
    const lastMerge = mergedAt === undefined ? undefined : { range: 2 as RangeId, generation: mergedAt as Generation }
    return { ...rangeOf(range, start!, end!), generation: generation as Generation, lastMerge }
  }

  function indexOf(ranges: readonly Descriptor[]): MetaIndex {
    const index = new MetaIndex()
    index.onPublished({ ranges, nodes: [node] })
    return index
  }

  const beforeMerge = [known(2, 'am', 1), known(3, 'mz', 1)]

  it.each([
    ['reports a range that was split off after a merge', known(4, 'mz', 3, 2), beforeMerge, true],
    ['reports a range that an absorbed range had split off', known(4, 'tz', 2), [known(2, 'at', 3, 3)], true],
    ['reports a split of an indexed range', known(4, 'mt', 4, 2), [known(4, 'mz', 3, 2), known(5, 'tz', 4, 2)], true],
    ['reports a second merge', known(2, 'az', 4, 4), [known(2, 'am', 2, 2), known(3, 'mz', 3)], true],
    ['reports nothing before the first merge', known(4, 'tz', 2), beforeMerge, false],
    ['does not report an indexed descriptor', known(4, 'mz', 3, 2), [known(4, 'mz', 3, 2)], false],
    ['does not report an absorbed range', known(4, 'mz', 3, 2), [known(2, 'at', 5, 4)], false],
    ['does not report a range that a recovery has replaced', known(4, 'mz', 3, 2), [known(9, 'mz', 1_003)], false],
  ])('%s', (_, descriptor, indexed, isReported) => {
    const sent: unknown[] = []
    const publisher = new MetaPublisher({
      limits,
      bootstrap: { ranges: [], nodes: [] },
      self: () => node,
      index: indexOf(indexed),
      replicas: new Map(),
      others: () => [2 as NodeId],
      isFenced: () => false,
      send: (_, message) => sent.push(message),
      markActive() {},
    })
    publisher.report(1, [{ descriptor, isLeader: false, hasState: true, leaderNode: null } as Replica])
    expect(sent).toEqual(isReported ? [{ type: 'report', descriptors: [descriptor], nodes: [] }] : [])
  })

  it.each([
    ['before the last split', known(2, 'az', 4, 4)],
    ['of a range that was absorbed since', known(4, 'gz', 3, 2)],
  ])('neither displaces nor condemns a live range with a descriptor %s', (_, outdated) => {
    const live = [known(2, 'ag', 6, 4), known(5, 'mz', 5, 4)]
    const unindexed = known(6, 'gm', 6, 4)
    const index = indexOf([...live, outdated])
    expect(index.all).toEqual(live)
    expect([...live, unindexed].filter((each) => index.isAbsorbed(each))).toEqual([])
  })
})
