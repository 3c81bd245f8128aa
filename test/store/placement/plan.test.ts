import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Generation, NodeId, RangeId } from '../../../src/common/base/ids.js'
import { describeOperation, isRepair } from '../../../src/common/base/placement.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import {
  type AllocatorOperation,
  type ClusterView,
  isLive,
  type NodeView,
  type RangeView,
  whyIneligible,
} from '../../../src/store/placement/cluster-view.js'
import { findPlacementProblems, whyCannotVacate } from '../../../src/store/placement/explain.js'
import {
  CONCURRENCY_LIMITS,
  planPlacement,
  planUntilBalanced,
  withOperationsCompleted,
} from '../../../src/store/placement/plan.js'
import { OperationTracker } from '../../../src/store/replicas/background/allocator/operation-tracker.js'
import { times } from '../../support/property.js'

const MiB = 2 ** 20
const ids = (...nodes: number[]) => nodes as NodeId[]
const many = <T>(length: number, item: T): T[] => Array(length).fill(item)

function viewOf(nodes: readonly Partial<NodeView>[], ranges: readonly Partial<RangeView>[], replicas = 3): ClusterView {
  const node = {
    bootId: null,
    leaderRank: 0,
    health: 'up',
    membership: 'active',
    capacityBytes: null,
    availableBytes: null,
    isFull: false,
    busyPercent: 0,
  } as const
  const range = {
    voters: ids(1, 2, 3),
    learners: [],
    isJoint: false,
    bytes: 63 * MiB,
    load: 0,
    pinnedNodes: [],
    isLeaderPinned: false,
    isLeaderManual: false,
    excludedNodes: [],
    failedNodes: [],
    fullNodes: [],
    stalledNodes: [],
  }
  return {
    replicas,
    nodes: nodes.map((each, at) => ({ ...node, node: (at + 1) as NodeId, locality: [`host=${at}`], ...each })),
    ranges: ranges.map((each, at) => ({
      ...range,
      range: (at + 2) as RangeId,
      leader: (each.voters ?? range.voters)[0]!,
      ...each,
    })),
    running: [],
  }
}

const mostly = <const T>(usual: T, ...others: T[]) => fc.constantFrom(...many(4 * others.length, usual), ...others)
const anyNode = fc.record({
  locality: fc.tuple(fc.constantFrom('zone=a', 'zone=b', 'zone=c'), fc.constantFrom('host=1', 'host=2')),
  health: mostly('up', 'joining', 'suspect', 'dead'),
  membership: mostly('active', 'draining', 'decommissioning'),
  capacityBytes: mostly<number | null>(null, 300 * MiB, 900 * MiB),
  isFull: mostly(false, false, true),
  leaderRank: fc.constantFrom(0, 0, 1, 2),
  busyPercent: fc.constantFrom(10, 90),
})
const views = fc.array(anyNode, { minLength: 1, maxLength: 8 }).chain((nodes) => {
  const all = nodes.map((_, at) => (at + 1) as NodeId)
  const range = fc
    .record({
      order: fc.oneof(fc.constant(all), fc.shuffledSubarray(all, { minLength: all.length })),
      count: mostly(3, 1, 2, 5),
      learnerCount: mostly(0, 1),
      bytes: fc.option(fc.nat(100 * MiB)),
      load: fc.constantFrom(0, 0, 10, 300, 5_000),
      isJoint: mostly(false, true),
    })
    .map(({ order, count, learnerCount, ...rest }) => ({
      ...rest,
      voters: order.slice(0, count),
      learners: order.slice(count, count + learnerCount),
    }))
  return fc
    .tuple(fc.array(range, { maxLength: 30, size: 'max' }), mostly(3, 1, 5))
    .map(([ranges, replicas]) => viewOf(nodes, ranges, replicas))
})

/** Plans random clusters until they are balanced, completing operations in random order and checking each new one. */
async function forAllRuns(
  check: (operation: AllocatorOperation, range: RangeView, view: ClusterView) => void,
): Promise<void> {
  const property = fc.property(
    views,
    fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
    (first, picks) => {
      let view = first
      for (let steps = 0; ; steps++) {
        if (steps > 20 * first.ranges.length) throw new Error('placement does not converge')
        const started = planPlacement(view)
        const running = [...view.running, ...started]
        for (const operation of started) check(operation, view.ranges[operation.range - 2]!, { ...view, running })
        if (running.length === 0) return
        view = {
          ...withOperationsCompleted({ ...view, running: running.splice(picks.next().value! % running.length, 1) }),
          running,
        }
      }
    },
  )
  await fc.assert(property, times(100, 17))
}

/** Scores the pairs of voters that share a zone and, with less weight, a host. */
function sharing(voters: readonly NodeId[], { nodes }: ClusterView): number {
  const pairs = (levels: number) => {
    const places = voters.map((node) => nodes[node - 1]!.locality.slice(0, levels).join())
    return places.flatMap((place, at) => places.slice(0, at).filter((other) => other === place)).length
  }
  return 1_000 * pairs(1) + pairs(2)
}

describe('planPlacement', () => {
  it('converges within its limits, never under-replicates, and reduces diversity only when a repair must', () =>
    forAllRuns((order, range, view) => {
      const { nodes, replicas, running } = view
      const live = (voters: readonly NodeId[]) => new Set(voters.filter((node) => isLive(nodes[node - 1]!))).size
      const target = order.to === null ? null : nodes[order.to - 1]!
      const kept = order.voters.filter((node) => node !== order.to)
      const choices = nodes
        .filter(
          (each) => whyIneligible(each) === null && each.capacityBytes === null && !range.voters.includes(each.node),
        )
        .map(({ node }) => [...kept, node])
      const rivals = isRepair(order.rule) && target !== null ? choices : [range.voters]
      const into = running.filter(({ kind, to }) => kind === 'move' && to === order.to)
      const moved = view.ranges.filter((each) => into.some(({ range }) => range === each.range))
      const hasExtra = moved.filter(({ voters }) => live(voters) < Math.max(3, voters.length)).length === 1
      const broken = Object.entries({
        'one operation per range': running.filter((each) => each.range === order.range).length === 1,
        bounds: target === null || into.length <= CONCURRENCY_LIMITS.movesIn + Number(hasExtra),
        'an eligible target': target === null || (isLive(target) && target.membership === 'active' && !target.isFull),
        voters: order.voters.length >= Math.min(replicas, range.voters.length),
        'live voters': live(order.voters) >= Math.min(replicas, live(range.voters)),
        majorities: [order, range].every(({ voters }) => 2 * live(voters) > voters.length),
        spread: rivals.every((voters) => sharing(order.voters, view) <= sharing(voters, view)),
      }).find(([, holds]) => !holds)
      if (broken !== undefined) throw new Error(`${broken[0]}: ${JSON.stringify(order)}`)
    }))

  it('plans nothing for a balanced cluster, in whatever order nodes and ranges are listed', async () => {
    const property = fc.property(views, (view) => {
      const { end } = planUntilBalanced(view)
      expect(planPlacement({ ...end, nodes: end.nodes.toReversed(), ranges: end.ranges.toReversed() })).toEqual([])
    })
    await fc.assert(property, times(100, 17))
  })

  const planned = (view: ClusterView) =>
    planUntilBalanced(view).operations.map((order) => `${order.rule}: ${describeOperation(order)}`)

  it('fills two new nodes, moves no replica twice, and ignores sizes that differ a little', () => {
    const { operations, end } = planUntilBalanced(viewOf(many(5, {}), many(64, { isLeaderPinned: true })))
    expect(end.nodes.map(({ node }) => end.ranges.filter(({ voters }) => voters.includes(node)).length).sort()).toEqual(
      [36, 36, 40, 40, 40],
    )
    expect(operations).toHaveLength(72)
    expect(
      planPlacement({ ...end, ranges: end.ranges.map((range, at) => ({ ...range, bytes: (61 + (at % 5)) * MiB })) }),
    ).toEqual([])
  })

  it('does not treat a node with unmeasured ranges as empty', () => {
    const ranges = [...many(4, { voters: ids(1) }), ...many(4, { voters: ids(2), bytes: null })]
    expect(planPlacement(viewOf(many(2, {}), ranges, 1))).toEqual([])
  })

  it('keeps a learner while a voter is suspect, and promotes it once the voter is dead', () => {
    const withThird = (health: NodeView['health']) =>
      planPlacement(viewOf([{}, {}, { health }, {}, {}], [{ learners: ids(5) }])).map(({ from, to }) => [from, to])
    expect([withThird('suspect'), withThird('dead')]).toEqual([[], [[3, 5]]])
    const onLeaving = viewOf([{}, {}, { health: 'suspect' }, { membership: 'decommissioning' }], [{ learners: ids(4) }])
    expect(planned(onLeaving)).toEqual(['unfinished: drop a learner'])
  })

  it.each(['active', 'decommissioning'] as const)(
    'uses one extra slot to replace a replica on a dead, %s node',
    (membership) => {
      const ranges = many(10, { voters: ids(1, 2, 4) })
      const running = planPlacement(viewOf([{}, {}, { health: 'suspect' }, {}, {}], ranges)).filter(
        ({ kind }) => kind === 'move',
      )
      expect(running.map(({ to }) => to)).toEqual([5, 5])
      const later = viewOf([{}, {}, { health: 'dead', membership }, {}, {}], [...ranges, {}, {}])
      expect(planPlacement({ ...later, running }).filter(({ kind }) => kind === 'move')).toMatchObject([
        { from: 3, to: 5 },
      ])
    },
  )

  it('rejects decommissioning a node that an under-replicated range needs', () => {
    expect(whyCannotVacate(viewOf(many(3, {}), [{ voters: ids(1, 2) }]), 1 as NodeId, 'decommissioning')).toMatch(
      'needs 3',
    )
  })

  it('spreads over zones before hosts', () => {
    const nodes = ['a 1', 'a 1', 'b 2', 'a 3', 'c 4'].map((place) => ({ locality: place.split(' ') }))
    expect(planned(viewOf(nodes, [{}]))).toEqual(['spread: move the replica from node 2 to node 5'])
  })

  describe('with four nodes on each of three machines', () => {
    const machineOf = (node: number) => Math.ceil(node / 4)
    const nodes = Array.from({ length: 12 }, (_, at) => ({ locality: [`host=${machineOf(at + 1)}`], busyPercent: 60 }))
    // All replicas start on the first machine, as they do after `init`.
    const balanced = () => settle(settle(viewOf(nodes, many(240, { load: 100 }))))
    /** A range whose leader was moved elects another before the plan continues. */
    const settle = (view: ClusterView) =>
      planUntilBalanced({
        ...view,
        ranges: view.ranges.map((each) => ({ ...each, leader: each.leader ?? each.voters[0]! })),
      }).end
    const machineCounts = ({ ranges }: ClusterView) =>
      new Set(ranges.map(({ voters }) => new Set(voters.map(machineOf)).size))

    it('gives each machine one replica of every range, and each node its share of replicas and leaderships', () => {
      const view = balanced()
      expect(machineCounts(view)).toEqual(new Set([3]))
      expect(view.ranges.filter(({ leader }) => leader === null)).toEqual([])
      for (const { node } of view.nodes) {
        expect(view.ranges.filter(({ voters }) => voters.includes(node)).length).toBeLessThan(1.15 * 60)
        expect(view.ranges.filter(({ leader }) => leader === node).length).toBeLessThan(1.25 * 20)
      }
    })

    it('puts two replicas on a machine only while a whole machine is dead', () => {
      const withDead = (view: ClusterView, ...dead: number[]) => {
        const changed = view.nodes.map(
          (each): NodeView => ({ ...each, health: dead.includes(each.node) ? 'dead' : 'up' }),
        )
        return planUntilBalanced({ ...view, nodes: changed }).end
      }
      expect(machineCounts(withDead(balanced(), 1, 2))).toEqual(new Set([3]))
      const degraded = withDead(balanced(), 1, 2, 3, 4)
      expect(machineCounts(degraded)).toEqual(new Set([2]))
      expect(machineCounts(withDead(degraded))).toEqual(new Set([3]))
    })
  })

  it('relieves a disk above 85 %, and fills none above 75 %', () => {
    const disks = (...sizes: number[]) =>
      viewOf(
        sizes.map((size) => ({ capacityBytes: size * MiB })),
        [{}],
      )
    expect(planned(disks(99, 74, 99, 86))).toEqual(['capacity: move the replica from node 2 to node 4'])
    expect([...planned(disks(99, 76, 99, 86)), ...planned(disks(99, 74, 99, 85))]).toEqual([])
    expect(whyCannotVacate(disks(99, 99, 99, 85), 1 as NodeId, 'decommissioning')).toContain(
      'node 4 has too little free disk space',
    )
  })

  it('leaves no range with a leader that is less preferred than a healthy voter', async () => {
    const property = fc.property(views, (view) => {
      const { nodes, ranges } = planUntilBalanced(view).end
      for (const { voters, leader } of ranges) {
        const members = voters.map((node) => nodes[node - 1]!)
        const current = members.find(({ node }) => node === leader)
        if (current === undefined || !isLive(current) || 2 * members.filter(isLive).length <= voters.length) continue
        const healthy = members.filter((node) => node.health === 'up' && whyIneligible(node) === null)
        expect(healthy.filter(({ leaderRank }) => leaderRank < current.leaderRank)).toEqual([])
      }
    })
    await fc.assert(property, times(100, 17))
  })

  it("does not move a range's only preferred voter to balance bytes", () => {
    const { operations } = planUntilBalanced(viewOf([{}, ...many(4, { leaderRank: 1 })], many(30, {})))
    expect(new Set(operations.map(({ from }) => from))).toEqual(new Set([2, 3]))
  })

  it('counts running moves against the free space of their target', () => {
    const view = viewOf([{}, {}, { membership: 'decommissioning' }, { availableBytes: 100 * MiB }], [{}, {}])
    expect(planned(view)).toEqual(['decommissioning: move the replica from node 3 to node 4'])
  })

  it('tries a target to which a move has failed only if there is no other', () => {
    const targetWith = (fifth: Partial<NodeView>) =>
      planPlacement(viewOf([{}, {}, { health: 'dead' }, {}, fifth], [{ failedNodes: ids(4) }]))[0]!.to
    expect([targetWith({}), targetWith({ isFull: true })]).toEqual([5, 4])
  })

  it('transfers leaderships for load only from a busy node to another host, and splits a range too hot to move', () => {
    const loaded = (node: Partial<NodeView>, ranges: number) =>
      planned(viewOf(many(3, node), many(ranges, { load: 900 })))
    expect(loaded({ busyPercent: 60 }, 3)).toEqual(
      [2, 3].map((to) => `load: move the leadership from node 1 to node ${to}`),
    )
    expect(loaded({ busyPercent: 60 }, 1)).toEqual(['load: split by load'])
    expect([...loaded({ busyPercent: 40 }, 3), ...loaded({ busyPercent: 99, locality: ['host=a'] }, 50)]).toEqual([])
  })
})

it('problem reports distinguish missing voters from unresponsive ones', () => {
  const reasonFor = (voters: NodeId[]) =>
    findPlacementProblems(viewOf([{}, {}, { health: 'suspect' }], [{ voters }]))[0]!.reason
  expect(reasonFor(ids(1))).toBe('the range has 1 voter but should have 3')
  expect(reasonFor(ids(1, 2, 3))).toMatch(/^2 of 3 voters are live/)
})

it.each([
  { bytes: 0, ageMs: 599_000, running: 1 },
  { bytes: 0, ageMs: 601_000, running: 0 },
  { bytes: 63 * MiB, ageMs: 601_000, running: 1 },
])("a move's timeout grows when its range is measured after the start: %j", ({ bytes, ageMs, running }) => {
  const view = viewOf([{}, {}, { membership: 'decommissioning' }, {}], [{ bytes: null }])
  const before = {
    range: view.ranges[0]!,
    generation: 1 as Generation,
    node: (id: NodeId) => view.nodes[id - 1]!,
  }
  let nowMs = 0
  const operations = new OperationTracker(
    silentLogger,
    () => nowMs,
    () => 2 ** 25,
  )
  operations.start(planPlacement(view)[0]!, before)
  nowMs = ageMs
  operations.checkProgress(() => ({ ...before, range: { ...before.range, bytes, learners: ids(4) } }))
  expect(operations.running).toHaveLength(running)
})
