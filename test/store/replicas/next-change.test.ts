import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type Descriptor, isJoint, type ReplicaDescriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { validateReplicaChange } from '../../../src/store/kv/replicas.js'
import { nextChange } from '../../../src/store/replicas/background/membership/next-change.js'
import { nextMove } from '../../../src/store/replicas/background/membership/next-move.js'
import { Vacancies } from '../../../src/store/replicas/background/membership/vacancies.js'
import { configurationOf } from '../../../src/store/replicas/base/configuration.js'
import { times } from '../../support/property.js'
import { k, v } from './requests.js'

const replica = (id: number, node: number, role: ReplicaDescriptor['role'] = 'voter'): ReplicaDescriptor => ({
  replica: id as ReplicaId,
  node: node as NodeId,
  role,
})

function descriptorOf(replicas: readonly ReplicaDescriptor[], next = 4): Descriptor {
  const span = { start: k('a'), end: k('m') }
  const nextReplica = next as ReplicaId
  return { range: 2 as RangeId, span, generation: 1 as Generation, epoch: 0, replicas, nextReplica }
}

const three = [replica(1, 1), replica(2, 2), replica(3, 3)]

function next(
  descriptor: Descriptor,
  gone: readonly number[] = [],
  caughtUp: readonly number[] = [],
  answering: readonly number[] = [],
) {
  return nextChange({
    descriptor,
    isResponsive: (id) => answering.includes(id),
    isLost: (id) => gone.includes(id),
    isCaughtUp: (id) => caughtUp.includes(id),
  })
}

describe('the next membership change', () => {
  it('is none if no replica is missing', () => {
    expect(next(descriptorOf(three))).toBeNull()
  })

  it('adds a learner with a new id for a voter that is gone', () => {
    const change = next(descriptorOf(three), [2])
    expect(change?.replicas).toEqual([...three, replica(4, 2, 'learner')])
    expect(change?.nextReplica).toBe(5)
    expect(change?.replacement).toEqual({ replica: 4, for: 2 })
  })

  it('replaces the voter of a node by its learner when that has caught up, in a joint change', () => {
    const descriptor = descriptorOf([...three, replica(4, 2, 'learner')], 5)
    expect(next(descriptor, [2])).toBeNull()
    expect(next(descriptor, [], [4])?.replicas).toEqual([
      replica(1, 1),
      replica(2, 2, 'outgoing'),
      replica(3, 3),
      replica(4, 2, 'incoming'),
    ])
  })

  it('leaves a joint configuration before anything else, whichever node leads', () => {
    const joint = [replica(1, 1), replica(2, 2, 'outgoing'), replica(3, 3), replica(4, 2, 'incoming')]
    expect(next(descriptorOf(joint, 5), [1, 4])?.replicas).toEqual([replica(1, 1), replica(3, 3), replica(4, 2)])
  })

  it('keeps a voter that appeared after it was reported missing, and removes the learner', () => {
    expect(next(descriptorOf(three), [2], [], [2])).toBeNull()
    const descriptor = descriptorOf([...three, replica(4, 2, 'learner')], 5)
    const change = next(descriptor, [2], [], [1, 2])
    expect([change?.replicas, change?.nextReplica, change?.replacement]).toEqual([three, 5, null])
    expect(next(descriptor, [2], [], [1, 3])).toBeNull()
  })

  it('replaces a learner that is gone by one with another id', () => {
    const change = next(descriptorOf([...three, replica(4, 2, 'learner')], 5), [2, 4])
    expect(change?.replicas).toEqual([...three, replica(5, 2, 'learner')])
    expect(change?.replacement).toEqual({ replica: 5, for: 4 })
  })

  it('is always accepted, changes at most one voter, and in the end all replicas are voters again', async () => {
    const arbitrary = fc.array(fc.record({ node: fc.integer({ min: 1, max: 3 }), at: fc.nat(20) }), { maxLength: 4 })
    await fc.assert(
      fc.property(arbitrary, (wipes) => {
        let descriptor = descriptorOf(three)
        const gone = new Set<number>()
        for (let step = 0; step < 60; step++) {
          for (const wipe of wipes) {
            if (wipe.at !== step) continue
            for (const each of descriptor.replicas) if (each.node === wipe.node) gone.add(each.replica)
          }
          const change = next(
            descriptor,
            [...gone],
            descriptor.replicas.filter((each) => !gone.has(each.replica)).map((each) => each.replica),
          )
          if (change === null) continue
          const { replicas, nextReplica } = change
          const epoch = descriptor.epoch + 1
          expect(
            validateReplicaChange({ kind: 'replicas', version: v(1), epoch, replicas, nextReplica }, descriptor, true),
          ).toBeNull()
          const [before, after] = [configurationOf(descriptor.replicas), configurationOf(replicas)]
          const added = after.voters.filter((id) => !before.voters.includes(id))
          const changed = before.voters.join() !== after.voters.join()
          expect(added.length).toBeLessThanOrEqual(1)
          // Voters change only in joint configurations.
          expect(!changed || isJoint({ replicas }) || isJoint(descriptor)).toBe(true)
          descriptor = { ...descriptor, epoch, replicas, nextReplica }
        }
        expect(descriptor.replicas.every(({ role }) => role === 'voter')).toBe(true)
        expect(descriptor.replicas.map(({ node }) => node).sort()).toEqual([1, 2, 3])
        expect(descriptor.replicas.some((each) => gone.has(each.replica))).toBe(false)
      }),
      times(500, 7),
    )
  })
})

describe('a lost replica', () => {
  const node = 2 as NodeId
  const id = 2 as ReplicaId

  it('counts as gone once its node has kept reporting it for a second', () => {
    const vacancies = new Vacancies()
    for (let nowMs = 0; nowMs <= 900; nowMs += 100) vacancies.record(id, { node, nonce: 5, nowMs })
    expect(vacancies.isLost(id, 950)).toBe(false)
    vacancies.record(id, { node, nonce: 5, nowMs: 1_000 })
    expect(vacancies.isLost(id, 1_000)).toBe(true)
    expect(vacancies.isLost(id, 2_001)).toBe(false)
  })

  it('does not count as gone because of delayed duplicates, or reports from two incarnations', () => {
    const vacancies = new Vacancies()
    vacancies.record(id, { node, nonce: 5, nowMs: 0 })
    vacancies.record(id, { node, nonce: 5, nowMs: 5_000 })
    expect(vacancies.isLost(id, 5_000)).toBe(false)
    vacancies.record(id, { node, nonce: 6, nowMs: 5_900 })
    expect(vacancies.isLost(id, 6_100)).toBe(false)
  })

  it('passes its nonce on to its replacement', () => {
    const vacancies = new Vacancies()
    vacancies.record(id, { node, nonce: 5, nowMs: 0 })
    vacancies.recordReplacement({ replica: 4 as ReplicaId, for: id })
    expect(vacancies.nonceFor(4 as ReplicaId)).toBe(5)
    expect(vacancies.nonceFor(id)).toBeNull()
  })
})

describe('the next step of a move', () => {
  it.each([
    ['bytes', [1, 2, 4], [1, 2, 3, 4], true],
    ['bytes', [1, 2, 4], [1, 2, 3], false],
    ['bytes', [1, 2, 4], [1, 3, 4], false],
    ['decommissioning', [1, 2, 4], [1, 3, 4], true],
    ['dead', [1, 2, 4], [1, 2, 4], true],
    ['dead', [1, 2, 4], [1, 2, 3, 4], false],
    ['dead', [1, 2, 4], [1, 4], false],
    ['replication', [1, 2], [1, 3], false],
  ] as const)(
    'with rule %s, target %j and responsive replicas %j, enters a joint configuration: %s',
    (rule, voters, live, isJoined) => {
      const isResponsive = (id: number) => live.some((each) => each === id)
      const view = {
        descriptor: descriptorOf([...three, replica(4, 4, 'learner')], 5),
        isResponsive,
        isCaughtUp: isResponsive,
        acceptedInvite: isResponsive,
      }
      const change = nextMove(view, { rule, voters: voters.map((node) => node as NodeId), standbys: [] })
      expect(change !== null && isJoint(change)).toBe(isJoined)
    },
  )
})
