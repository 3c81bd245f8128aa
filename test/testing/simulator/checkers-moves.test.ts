import { expect, it } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import { MoveChecker } from '../../../src/testing/simulator/checkers/moves.js'
import { Violations } from '../../../src/testing/simulator/checkers/violations.js'

/** Replica n is on node n. */
function descriptorOf(roles: readonly string[], { range = 2, generation = 1 } = {}): Descriptor {
  const replicas = roles.map((role, at) => ({ replica: at + 1, node: at + 1, role }))
  return { range, generation, replicas, nextReplica: roles.length + 1 } as unknown as Descriptor
}

function setUp() {
  const violations = new Violations(() => {})
  const checker = new MoveChecker(violations)
  const apply = (descriptor: Descriptor, effects = {}) =>
    checker.onApplied(descriptor, { records: [], replicas: null, split: null, ...effects } as never)
  const send = (node: number, from: number) =>
    checker.onSent(node as never, [{ type: 'appendAccepted', range: 2, from, incarnation: 1 }] as never)
  apply(descriptorOf(['voter', 'voter', 'voter', 'learner']))
  return { found: violations.messages, apply, send }
}

it('reports a range that writes a key which it has split off', () => {
  const { found, apply } = setUp()
  const write = (range: number, generation: number) =>
    apply(descriptorOf(['voter'], { range, generation }), { records: [{ key: 'k' }] })
  write(2, 1)
  write(3, 2)
  expect(found).toEqual([])
  write(2, 2)
  expect(found).toEqual(['range 2 writes "k", which now belongs to range 3'])
})

it.each([
  [5, 4, 'replica 4 of range 2 is on nodes 4 and 5'],
  [5, 5, 'node 5 uses id 5 of range 2 before the entry that assigns it is applied'],
])('reports node %i sending as replica %i', (node, id, violation) => {
  const { found, send } = setUp()
  send(4, 4)
  send(node, id)
  expect(found).toEqual([violation])
})

it.each([
  [true, []],
  [false, ['a membership change leaves range 2 with 2 of 3 voters']],
])('counts a new voter only if it has acknowledged entries: %s', (hasAcknowledged, violations) => {
  const { found, apply, send } = setUp()
  if (hasAcknowledged) send(4, 4)
  apply(descriptorOf(['voter', 'voter', 'outgoing', 'incoming']), { replicas: {} })
  expect(found).toEqual(violations)
})
