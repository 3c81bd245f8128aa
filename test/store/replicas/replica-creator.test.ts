import { describe, expect, it, vi } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { overlaps } from '../../../src/common/base/span.js'
import type { Message } from '../../../src/store/raft/types.js'
import { ReplicaCreator } from '../../../src/store/replicas/background/membership/replica-creator.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { ReplicaMap } from '../../../src/store/replicas/node/index/replica-map.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { k } from './requests.js'

const range = 2 as RangeId
const leader = 1 as NodeId
const id = (replica: number) => replica as ReplicaId

const descriptor: Descriptor = {
  range,
  span: { start: k('a'), end: k('m') },
  generation: 1 as Generation,
  epoch: 3,
  replicas: [],
  nextReplica: id(9),
}

function replicaOf(
  of: number,
  options: { id: number; hasState: boolean; from?: string; to?: string; generation?: number },
): Replica {
  const span = { start: k(options.from ?? 'a'), end: k(options.to ?? 'm') }
  const fake = {
    range: of,
    ...options,
    descriptor: { span, generation: options.generation ?? 1 },
    placedBy: null,
    uncommittedSplits: () => [],
    catchUpTo: vi.fn(() => false),
    overlaps: vi.fn((other: Descriptor['span']) => overlaps(span, other)),
  }
  return fake as unknown as Replica
}

/** `isSkipped`: this node has skipped the split that created the range. */
function node(lowest = 0, isSkipped = false) {
  const replicas = new ReplicaMap()
  // The fake replicas have no Raft core whose role could be counted.
  replicas.counters.update = () => {}
  const sent: PeerMessage[] = []
  const created: number[] = []
  const voters: number[] = []
  const discarded: Replica[] = []
  const creator = new ReplicaCreator({
    isAbsorbed: () => false,
    replicas,
    random: new SeededRandom(1),
    minReplicaId: () => id(lowest),
    create: (_, replica) => created.push(replica),
    createSplitVoter: (_, replica) => voters.push(replica),
    skippedSplits: {
      mayHaveCreated: () => isSkipped,
      wasCreatedBySkippedSplit: ({ span }) => isSkipped && span === descriptor.span,
    },
    discard: (replica) => discarded.push(replica),
    send: (_, message) => sent.push(message),
  })
  const append = (to: number, type: Message['type'] = 'append') =>
    creator.onUnknownReplica(leader, { type, range, to } as unknown as Message)
  const place = (replica: number, nonce: number | null, by = descriptor) =>
    creator.onPlace(leader, { type: 'place', replica: id(replica), descriptor: by, nonce })
  const nonce = () => sent.flatMap((message) => (message.type === 'vacant' ? [message.nonce] : [])).at(-1)!
  return { replicas, sent, created, voters, discarded, append, place, nonce }
}

describe('a node without the requested replica', () => {
  it('reports that to a leader, but not to candidates', () => {
    const { append, sent } = node()
    append(1, 'vote')
    append(1, 'preVote')
    expect(sent).toEqual([])
    append(1)
    append(1, 'heartbeat')
    expect(sent).toEqual(new Array(2).fill({ type: 'absent', range, replica: 1 }))
  })

  it('reports a tombstoned id as vacant, but never recreates it', () => {
    const { append, place, nonce, sent, created } = node(5)
    append(4)
    place(4, null)
    place(4, nonce())
    expect([sent.map(({ type }) => type), created]).toEqual([['absent', 'vacant', 'vacant'], []])
  })

  it('creates one for the nonce that it sent, once: a late or repeated message has no effect', () => {
    const { place, nonce, created } = node()
    place(4, 12_345)
    place(4, null)
    expect(created).toEqual([])
    const issued = nonce()
    place(4, issued)
    place(4, issued)
    expect(created).toEqual([4])
    place(5, null)
    expect(nonce()).not.toBe(issued)
  })

  it('does not report a replica as vacant while it is being created, as it would be replaced immediately', () => {
    const { place, nonce, sent, created } = node()
    place(4, null)
    place(4, nonce())
    sent.length = 0
    place(4, nonce())
    place(4, null)
    expect([created, sent]).toEqual([[4], []])
  })

  it('removes a replica with a state when a descriptor shows its removal, but not because of an older one', () => {
    const { append, place, replicas, discarded, sent } = node()
    replicas.set(range, replicaOf(range, { id: 5, hasState: true }))
    append(6)
    expect([discarded, sent]).toEqual([[], [{ type: 'absent', range, replica: 6 }]])
    const named = [5, 6].map((each) => ({ replica: id(each), node: leader, role: 'learner' as const }))
    place(6, null, { ...descriptor, replicas: named })
    place(4, null, { ...descriptor, replicas: [], nextReplica: id(5) })
    expect(discarded).toEqual([])
    place(6, null, { ...descriptor, replicas: named.slice(1) })
    expect(discarded).toEqual([replicas.get(range)])
  })

  it('does not answer while another range overlaps, with or without state: that may have yet to apply the split', () => {
    const { place, replicas, sent } = node()
    for (const hasState of [true, false]) {
      replicas.set(7 as RangeId, replicaOf(7, { id: 1, hasState, from: 'l', to: 'z' }))
      place(4, null)
      expect(sent).toEqual([])
    }
    replicas.set(7 as RangeId, replicaOf(7, { id: 1, hasState: true, from: 'm', to: 'z' }))
    place(4, null)
    expect(sent).toHaveLength(1)
  })

  it('replaces an empty replica by one with a higher id, never by one with a lower id', () => {
    const { append, replicas, discarded, sent } = node()
    replicas.set(range, replicaOf(range, { id: 4, hasState: true }))
    append(3)
    replicas.set(range, replicaOf(range, { id: 4, hasState: false }))
    append(3)
    expect([discarded, sent]).toEqual([[], []])
    append(5)
    expect(discarded).toHaveLength(1)
    expect(sent).toEqual([{ type: 'absent', range, replica: 5 }])
  })
})

describe('a node that has yet to apply the split which created the range', () => {
  it.each([
    ['splits', {}],
    ['a merge and splits', { lastMerge: { range: 150 as RangeId, generation: 2 as Generation } }],
  ])('examines only the parent that has missed %s, however many replicas it has', (_, ancestry) => {
    const { place, replicas } = node()
    for (let of = 100; of < 200; of++)
      replicas.set(of as RangeId, replicaOf(of, { id: 1, hasState: true, from: `k${of}`, to: `k${of + 1}` }))
    const span = { start: k('k150x'), end: k('k151') }
    place(1, null, { ...descriptor, ...ancestry, span, generation: 3 as Generation })
    const examined = [...replicas.values()].filter((each) => vi.mocked(each.overlaps).mock.calls.length > 0)
    expect(examined.map((each) => each.range)).toEqual([150])
  })

  it.each([
    ['has applied its merge', { to: 'z', generation: 5 }, 'p'],
    ['has not applied its merge', { to: 'm', generation: 2 }, 'c'],
  ])('lets a parent that %s catch up, beside a replica of the absorbed range', (_, state, childStart) => {
    const { place, replicas } = node()
    const parent = replicaOf(7, { id: 1, hasState: true, ...state })
    replicas.set(parent.range, parent)
    replicas.set(8 as RangeId, replicaOf(8, { id: 1, hasState: true, from: 'm', to: 'z', generation: 4 }))
    const lastMerge = { range: parent.range, generation: 5 as Generation }
    const span = { start: k(childStart), end: k('z') }
    place(1, null, { ...descriptor, span, generation: 6 as Generation, lastMerge })
    expect(parent.catchUpTo).toHaveBeenCalledOnce()
  })

  it('lets the parent catch up after a delayed message, beside a range that was split off since', () => {
    const { place, replicas } = node()
    const parent = replicaOf(7, { id: 1, hasState: true, to: 'r' })
    replicas.set(parent.range, parent)
    replicas.set(8 as RangeId, replicaOf(8, { id: 1, hasState: true, from: 's', to: 'z', generation: 4 }))
    const generation = 3 as Generation
    const lastMerge = { range: descriptor.range, generation }
    place(1, null, { ...descriptor, span: { start: k('l'), end: k('z') }, generation, lastMerge })
    expect(parent.catchUpTo).toHaveBeenCalledOnce()
  })
})

describe('a node that skipped the split which created the range', () => {
  it('also reports the missing replica to candidates, as there may be too few voters without it', () => {
    const { append, sent } = node(0, true)
    append(1, 'preVote')
    append(1, 'vote')
    expect(sent).toEqual(new Array(2).fill({ type: 'absent', range, replica: 1 }))
  })

  it('creates the voter immediately, once, and never asks for a new id', () => {
    const { place, sent, created, voters } = node(0, true)
    place(1, null)
    place(1, null)
    expect([voters, created, sent]).toEqual([[1], [], []])
  })

  it('waits while the parent still overlaps, and requires a nonce if the range may have had a replica here', () => {
    const { place, replicas, sent, voters } = node(0, true)
    replicas.set(7 as RangeId, replicaOf(7, { id: 1, hasState: true }))
    place(1, null)
    expect([voters, sent]).toEqual([[], []])
    replicas.delete(7 as RangeId)
    place(1, null, { ...descriptor, span: { start: k('x'), end: null } })
    expect([voters, sent]).toEqual([[], [expect.objectContaining({ type: 'vacant' })]])
  })
})
