import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { Key, Version } from '../../../src/common/base/ids.js'
import { DATA_SPAN, META_SPAN } from '../../../src/common/base/keyspace.js'
import {
  knownLostNodes,
  type NodeInventory,
  type RecoveryRecord,
  type ReplicaInventory,
} from '../../../src/common/base/recovery.js'
import { contains } from '../../../src/common/base/span.js'
import * as proto from '../../../src/common/protocol/generated/holdfast.js'
import { decodeMessage, encodeMessage } from '../../../src/common/protocol/wire/frames.js'
import { planRecovery } from '../../../src/common/range/recovery/plan.js'
import { canElect } from '../../../src/common/range/recovery/quorum.js'
import { createRecoveryRecord } from '../../../src/common/range/recovery/record.js'
import { times } from '../../support/property.js'

const key = (name: string) => (DATA_SPAN.start + name) as Key
const span = (start: string, end?: string): Span => ({ start: key(start), end: end === undefined ? null : key(end) })
const usual = {
  range: 2,
  span: DATA_SPAN,
  generation: 1,
  voters: [[1, 2, 3, 4, 5]],
  term: 1,
  index: 9,
  unapplied: 0,
  state: 'intact',
  isServing: false,
}

/** The inventory of a replica whose id equals its node's id. */
function replicaOn(node: number, changes: Partial<typeof usual> = {}): ReplicaInventory {
  const { range, span, generation, voters, term, index, unapplied, state, isServing } = { ...usual, ...changes }
  const replicas = voters[0]!.map((id) => ({ replica: id, node: id, role: 'voter' }))
  const descriptor = { range, span, generation, epoch: 0, replicas, nextReplica: 9 }
  const log = {
    truncated: 0,
    applied: index - unapplied,
    replayLimit: { index, term },
    last: { index, term },
    isLogCorrupt: false,
  }
  return { replica: node, descriptor, voters, state, isServing, clock: 7, ...log } as unknown as ReplicaInventory
}

/** Plans a recovery for these replicas plus a healthy meta range. */
function planOf(...replicas: readonly ReplicaInventory[]) {
  const all = [replicaOn(1, { range: 1, span: META_SPAN, voters: [[1]], isServing: true }), ...replicas]
  const highest = { node: 5, range: 9, generation: 9, metaReplica: 1 }
  const inventories = [1, 2, 3].map((node) => ({
    node,
    replicas: all.filter(({ replica }) => replica === node),
    highest,
    peers: [],
  }))
  const plan = planRecovery(inventories as unknown as NodeInventory[])
  return { ...plan, brief: plan.steps.map(({ node, step }) => `${step.kind} ${step.source?.range} on ${node}`) }
}

it('reserves unknown node ids only if the meta range is lost, and they survive encoding', () => {
  const inventories = [{ node: 1, highest: { node: 1 }, peers: [], records: [] }] as unknown as NodeInventory[]
  const recordFor = (lost: Span) =>
    createRecoveryRecord(inventories, { nowMs: 1, lost: [], losses: [{ span: lost, after: 0 as Version }] })
  expect(recordFor(DATA_SPAN).lost).toEqual([])
  expect(overTheWire(recordFor(META_SPAN)).lost).toHaveLength(9)
})

it('each recovery reserves more node ids, does not report them as lost, and allocates above them', () => {
  const records: RecoveryRecord[] = []
  const inventories = () => {
    const peers = (records.at(-1)?.lost ?? [{ node: 2 }, { node: 3 }]).map(({ node }) => ({ node, rejoins: [] }))
    return [{ node: 1, replicas: [], highest: { node: 3 }, peers, records }] as unknown as NodeInventory[]
  }
  for (const next of [13, 22]) {
    const record = createRecoveryRecord(inventories(), {
      nowMs: 1,
      lost: [],
      losses: planRecovery(inventories()).losses,
    })
    records.push(record)
    expect(record.lost).toHaveLength(next - 2)
    expect(knownLostNodes(record.lost)).toEqual([2, 3])
    expect(planRecovery(inventories()).next.node).toBe(next)
  }
})

describe('a range can elect a leader', () => {
  it('only with majorities of both sets of a joint change, even if a survivor has missed it', () => {
    const old = { voters: [[1, 2, 3]] }
    const joint = {
      voters: [
        [1, 3, 4],
        [1, 2, 3],
      ],
      index: 10,
    }
    expect(canElect([replicaOn(1, old), replicaOn(2, old)])).toBe(true)
    expect(canElect([replicaOn(1, joint), replicaOn(2, old)])).toBe(false)
    expect(canElect([replicaOn(1, joint), replicaOn(4, joint)])).toBe(false)
    expect(canElect([replicaOn(1, joint), replicaOn(2, old), replicaOn(4, old)])).toBe(true)
  })

  it('only if a survivor has a state', () => {
    const none = { state: 'none' }
    expect(canElect([replicaOn(1, none), replicaOn(2, none), replicaOn(3)])).toBe(true)
    expect(canElect([replicaOn(1, none), replicaOn(2, none), replicaOn(3, none)])).toBe(false)
  })
})

describe('planRecovery', () => {
  it('replays the log with the highest term, discards the other replica, and only then forces a quorum', () => {
    expect(planOf(replicaOn(1, { index: 20, unapplied: 15 }), replicaOn(2, { term: 2, unapplied: 6 })).brief).toEqual([
      'replay 2 on 2',
    ])
    expect(planOf(replicaOn(1, { index: 20, unapplied: 15 }), replicaOn(2, { term: 2 })).brief).toEqual([
      'discard 2 on 1',
    ])
    expect(planOf(replicaOn(2, { term: 2 })).brief).toEqual(['forceQuorum 2 on 2'])
  })

  it('excludes the span of a healthy range from a replica that missed its splits', () => {
    const child = replicaOn(2, { range: 3, span: span('g', 'p'), generation: 3, voters: [[2]], isServing: true })
    expect(planOf(replicaOn(1), child).steps).toMatchObject([{ node: 1, step: { spans: [span('', 'g'), span('p')] } }])
  })

  it('keeps a lagging replica that has the only copy of a child range, and recovers it second', () => {
    const plan = planOf(replicaOn(1, { unapplied: 2 }), replicaOn(2, { span: span('', 'g'), generation: 2, index: 20 }))
    expect(plan.losses.map(({ source }) => source?.node)).toEqual([2, 1])
    expect(plan.brief).toEqual(['forceQuorum 2 on 2'])
  })

  it('waits for a voter that a healthy parent has yet to create', () => {
    const voters = [[1, 2, 3]]
    const parent = replicaOn(1, { voters, span: span('', 'g'), generation: 2, index: 20, isServing: true })
    const child = replicaOn(1, { voters, range: 3, span: span('g'), generation: 2 })
    expect(planOf(parent, child, replicaOn(2, { voters }))).toMatchObject({ losses: [], steps: [], awaited: [2] })
  })

  it('prefers an intact state to a corrupt one, and a corrupt one to none', () => {
    const corrupt = replicaOn(1, { state: 'corrupt', index: 20 })
    expect(planOf(corrupt, replicaOn(2)).losses).toMatchObject([{ after: 7, source: { node: 2 } }])
    expect(planOf(corrupt, replicaOn(2, { state: 'none' })).losses).toMatchObject([{ after: 0, source: { node: 1 } }])
  })

  it('gives every key to exactly one source, of the highest generation that has it', async () => {
    const bounds = fc.subarray([...'abcdef'], { minLength: 1, maxLength: 2 }).map(([start, end]) => span(start!, end))
    const randomRanges = fc.array(
      fc.record({ span: bounds, generation: fc.integer({ min: 1, max: 4 }), index: fc.nat(9) }),
    )
    const holds = fc.property(randomRanges, (ranges) => {
      const { losses } = planOf(...ranges.map((each, at) => replicaOn(1 + (at % 3), { ...each, range: at + 2 })))
      for (const each of ['', ...'abcdef'].map(key)) {
        const newest = Math.max(
          0,
          ...ranges.filter((range) => contains(range.span, each)).map((range) => range.generation),
        )
        const sources = losses.filter((loss) => contains(loss.span, each))
        expect(sources.map(({ source }) => source?.descriptor.generation ?? 0)).toEqual([newest])
      }
    })
    await fc.assert(holds, times(100, 1))
  })
})

describe('a recovery record', () => {
  it('fits into one message with any number of ranges, and still covers every loss', () => {
    const name = (at: number) => `${1_000 + at}`.padEnd(4_000, '\0')
    const losses = Array.from({ length: 101 }, (_, at) => ({
      span: span(name(at), name(at + 1)),
      after: ((at * 37) % 101) as Version,
    }))
    const text = JSON.stringify(createRecoveryRecord([], { nowMs: 1, lost: [], losses }))
    expect(text.length).toBeLessThan(300_000)
    const recorded = overTheWire(JSON.parse(text)).losses
    for (const loss of losses) {
      expect(recorded.find((each) => contains(each.span, loss.span.start))!.after).toBeLessThanOrEqual(loss.after)
    }
  })

  it.each([
    ['a node id of 0', { lost: [{ node: 0, rejoins: [] }] }, 'LostNode.node is 0'],
    ['a node id of 2^31', { lost: [{ node: 2 ** 31, rejoins: [] }] }, 'LostNode.node is 2147483648'],
    ['a reversed span', { losses: [{ span: { start: 'b', end: 'a' }, after: 0 }] }, 'PossibleLoss.span is reversed'],
  ])('is rejected if it has %s', (_, fields, message) => {
    expect(() => overTheWire({ atMs: 1, lost: [], losses: [], ...fields } as never)).toThrow(message)
  })
})

function overTheWire(record: RecoveryRecord): RecoveryRecord {
  return decodeMessage(proto.RecoveryRecord, encodeMessage(proto.RecoveryRecord, record))
}
