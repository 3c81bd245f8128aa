import { expect, it } from 'vitest'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import { LostOutcomes } from '../../../src/store/replicas/node/state/lost-outcomes.js'
import type { Proposal } from '../../../src/store/replicas/replica/proposals.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'

const leader = { isLeader: true, clock: 7, machine: { bookkeeping: { gcThreshold: 7 } } }

it('a change log gap that a sole voter has written off is kept for a replica under repair', () => {
  const repaired: RangeId[] = []
  const proposals = { offer: ({ settle }: { settle(settled: { kind: string }): void }) => settle({ kind: 'done' }) }
  const sole = { range: 3, changeLogs: [3, 2, 1], ...leader, proposals }
  const corrupt = { range: 4, changeLogs: [4, 2], isRepairable: true }
  const replicas = new Map([sole, corrupt].map((each) => [each.range as RangeId, each as unknown as Replica]))
  const lost = new LostOutcomes({
    replicas,
    state: { markChangeLogRepaired: (range) => repaired.push(range) },
    stateSync: { start: (done) => done() },
    markActive: () => {},
  })
  lost.add(sole as unknown as Replica)
  expect(repaired).toEqual([3, 1])
})

it('a gap in the change log is forgotten only when both thresholds are durably above it', () => {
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
  lost.add({ range: 3, changeLogs: [3], ...leader, proposals: { offer } } as unknown as Replica)
  expect(steps).toEqual(['expiryThreshold', 'gcThreshold', 'sync', 'forgotten'])
})
