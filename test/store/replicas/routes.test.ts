import { describe, expect, it } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, NodeId, RangeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Reply } from '../../../src/common/protocol/requests.js'
import type { MetaIndex } from '../../../src/store/replicas/node/index/meta-index.js'
import { ReplicaMap } from '../../../src/store/replicas/node/index/replica-map.js'
import { Routes } from '../../../src/store/replicas/node/index/routes.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { k } from './requests.js'

const range = 5 as RangeId
const indexed = { range, span: { start: k('a'), end: k('m') }, generation: 3 as Generation } as Descriptor
const leaderNode = 2 as NodeId

/** A node with this replica of a range that is in its index. */
function routesWith(replica: { hasState: boolean; descriptor: Partial<Descriptor>; voters?: number[] }): Routes {
  const { voters = [1, 2, 3], ...rest } = replica
  const raft = { configuration: { voters, outgoing: [] }, isQuiescent: true }
  const replicas = new ReplicaMap().set(range, { range, id: 1, leaderNode, raft, ...rest } as unknown as Replica)
  const index = { from: () => [indexed], isAbsorbed: () => false } as unknown as MetaIndex
  return new Routes({ replicas, index, nodes: new Map(), limits })
}

function routesFrom(routes: Routes): unknown[] {
  const reply: Reply = routes.reply({ kind: 'routes', id: 1, from: k('a'), limit: 10 } as never)
  return [routes.forKeys([k('b')]), reply.kind === 'routes' && reply.routes]
}

describe('the routes from a node', () => {
  it('are what its own replicas have applied', () => {
    const own = { ...indexed, generation: 4 as Generation }
    const route = { descriptor: own, leader: leaderNode }
    expect(routesFrom(routesWith({ hasState: true, descriptor: own }))).toEqual([[route], [route]])
  })

  it('include a replica that has lost its state if it is the only one, so that its error reaches clients', () => {
    const own = { ...indexed, generation: 4 as Generation }
    const route = { descriptor: own, leader: leaderNode }
    expect(routesFrom(routesWith({ hasState: false, descriptor: own, voters: [1] }))).toEqual([[route], [route]])
  })

  it("are omitted from the rejection of a new replica, as clients can't use a range without keys", () => {
    const nowhere = { ...indexed, span: { start: k(''), end: k('') }, generation: 0 as Generation }
    const rejectionRoutes = (descriptor: Descriptor): readonly unknown[] => {
      const routes = routesWith({ hasState: false, descriptor })
      return routes.notLeader({ range, leaderNode, descriptor } as unknown as Replica).routes
    }
    expect(rejectionRoutes(nowhere)).toEqual([])
    expect(rejectionRoutes(indexed)).toEqual([{ descriptor: indexed, leader: leaderNode }])
  })

  it.each([
    ['is uninitialized', { span: { start: k(''), end: k('') }, generation: 0 }],
    ['has lost its state and has a stale span', { span: { start: k('a'), end: null }, generation: 2 }],
  ])('do not include a replica that %s', (_, descriptor) => {
    const route = { descriptor: indexed, leader: leaderNode }
    expect(routesFrom(routesWith({ hasState: false, descriptor: descriptor as Partial<Descriptor> }))).toEqual([
      [route],
      [route],
    ])
  })
})

it('replicas are found by key without a full scan, even after a removal or a snapshot', () => {
  const replicas = new ReplicaMap()
  const spanOf = (from: number, to: number) => ({ start: k(`${from}`), end: k(`${to}`) })
  const set = (id: number, from: number, to: number) =>
    replicas.set(
      id as RangeId,
      { range: id, descriptor: { span: spanOf(from, to) }, raft: { isQuiescent: true } } as Replica,
    )
  for (let id = 900; id >= 100; id -= 10) set(id, id, id + 10)
  replicas.delete(510 as RangeId)
  set(100, 515, 520)
  set(1, 502, 600)
  const seen = new Set<number>()
  const found = replicas.overlapping(spanOf(505, 800), 3, (each) => seen.add(each.range) && each.range !== 1)
  expect([found.map((each) => each.range), seen.size]).toEqual([[500, 100, 520], 4])
})
