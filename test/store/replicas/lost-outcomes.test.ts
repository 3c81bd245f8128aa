import { expect, it } from 'vitest'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import type { Replica } from '../../../src/store/replicas/replica.js'
import { LostOutcomes } from '../../../src/store/replicas/state/lost-outcomes.js'
import type { Proposal } from '../../../src/store/replicas/writes/proposals.js'

it('lost outcomes that a range has given up still count as missing for one that is to be repaired', () => {
  const healed: RangeId[] = []
  const proposals = { offer: ({ settle }: { settle(settled: { kind: string }): void }) => settle({ kind: 'done' }) }
  const sole = { range: 3, journals: [3, 2, 1], leads: true, proposals }
  const damaged = { range: 4, journals: [4, 2], isRepairable: true }
  const replicas = new Map([sole, damaged].map((each) => [each.range as RangeId, each as unknown as Replica]))
  const lost = new LostOutcomes({
    replicas,
    state: { markChangeLogRepaired: (range) => healed.push(range) },
    stateSync: { start: (done) => done() },
    markActive: () => {},
  })
  lost.add(sole as unknown as Replica)
  expect(healed).toEqual([3, 1])
})

it('a gap in the journal is forgotten only when both floors are durably above it', () => {
  const steps: string[] = []
  const version = 7 as Version
  const offer = ({ make, settle }: Proposal): void => {
    steps.push(make(version).kind)
    settle({ kind: 'done', version })
  }
  const start = (done: () => void): void => {
    steps.push('sync')
    done()
  }
  const state = { markChangeLogRepaired: () => steps.push('forgotten') }
  const lost = new LostOutcomes({ replicas: new Map(), state, stateSync: { start }, markActive: () => {} })
  lost.add({ range: 3, journals: [3], leads: true, proposals: { offer } } as unknown as Replica)
  expect(steps).toEqual(['sessionFloor', 'collectionFloor', 'sync', 'forgotten'])
})
