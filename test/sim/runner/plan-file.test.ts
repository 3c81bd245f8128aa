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

  it('is rejected with the path, the actual value and the expected one', () => {
    expect(parse({ ...some, nodes: 'three' })).toThrow(
      /^invalid plan file:\n {2}plan\.nodes: .*expected number.*, found "three"$/,
    )
    expect(parse({ ...some, extra: 1 })).toThrow(/plan: .*extra/)
    expect(parse(withFault({ kind: 'flood' }))).toThrow(
      /plan\.faults\[0\]\.kind: expected one of crash, .*, found "flood"/,
    )
    expect(parse(withFault({ kind: 'crash', targets: ['lader'] }))).toThrow(
      /plan\.faults\[0\]\.targets\[0\]: expected a node's number or 'leader', found "lader"/,
    )
    expect(parse(withFault({ kind: 'full', target: 4 }))).toThrow(/plan\.faults\[0\]: there is no node 4 of 3/)
    expect(parse(withFault({ kind: 'full', target: 1, during: 'lunch' }))).toThrow(
      /faults\[0\]\.during: .*, found "lunch"/,
    )
    expect(parse(undefined)).toThrow(/plan: .*, found nothing/)
    expect(() => parsePlanFile('{')).toThrow(/^invalid plan file: /)
    expect(() => parsePlanFile('{"format":1}')).toThrow(/format: .*2.*, found 1/)
  })
})

function withFault(fault: object): FaultPlan {
  return { ...some, faults: [{ atMs: 1, forMs: 1, ...fault }] } as unknown as FaultPlan
}
