import { describe, expect, it } from 'vitest'
import { COVERAGE_CELLS } from '../../../src/testing/simulator/plans/directed.js'
import { FAULT_NAMES } from '../../../src/testing/simulator/plans/fault-groups.js'
import { type FaultPlan, faultName } from '../../../src/testing/simulator/plans/fault-plan.js'
import { PLACEMENT_ACTIONS } from '../../../src/testing/simulator/plans/placement-actions.js'
import { planForSeed } from '../store/simulation.js'
import { formatPlanFile, parsePlanFile } from './plan-file.js'

const some = planForSeed({ seed: 5 })
const parse = (plan: unknown) => () => parsePlanFile(JSON.stringify({ format: 2, seed: 5, plan }))

describe('a plan file', () => {
  it('can hold any generated plan, with every kind of fault', () => {
    const seen = new Set<string>()
    for (let seed = 1; seed <= COVERAGE_CELLS.length; seed++) {
      const plan = planForSeed({ seed })
      expect(parsePlanFile(formatPlanFile({ seed, plan, reason: 'a test' }))).toEqual({
        seed,
        plan,
        reason: 'a test',
      })
      for (const fault of plan.faults) seen.add(faultName(fault))
    }
    expect([...seen].sort()).toEqual(
      [...FAULT_NAMES, ...PLACEMENT_ACTIONS.map((action) => `placement ${action}`)].sort(),
    )
  })

  it.each([
    [
      'a value of the wrong type',
      { ...some, nodes: 'three' },
      /^invalid plan file:\n {2}plan\.nodes: .*expected number.*, found "three"$/,
    ],
    ['an unknown field', { ...some, extra: 1 }, /plan: .*extra/],
    [
      'an unknown fault',
      withFault({ kind: 'flood' }),
      /plan\.faults\[0\]\.kind: expected one of crash, .*, found "flood"/,
    ],
    [
      'a misspelled target',
      withFault({ kind: 'crash', targets: ['lader'] }),
      /plan\.faults\[0\]\.targets\[0\]: expected a node's number or 'leader', found "lader"/,
    ],
    [
      'a node that does not exist',
      withFault({ kind: 'full', target: 4 }),
      /plan\.faults\[0\]: there is no node 4 of 3/,
    ],
    [
      'an unknown phase',
      withFault({ kind: 'full', target: 1, during: 'lunch' }),
      /faults\[0\]\.during: .*, found "lunch"/,
    ],
    ['no plan', undefined, /plan: .*, found nothing/],
  ])('is rejected with the path, the actual value and the expected one if it has %s', (_, plan, message) => {
    expect(parse(plan)).toThrow(message)
  })

  it('is rejected if it is not JSON', () => {
    expect(() => parsePlanFile('{')).toThrow(/^invalid plan file: /)
  })

  it('is rejected if it has an older format', () => {
    expect(() => parsePlanFile('{"format":1}')).toThrow(/format: .*2.*, found 1/)
  })
})

function withFault(fault: object): FaultPlan {
  return { ...some, faults: [{ atMs: 1, forMs: 1, ...fault }] } as unknown as FaultPlan
}
