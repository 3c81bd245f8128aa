import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { Priority } from '../../../../src/app/index.js'
import { stricterDemandOf } from '../../../../src/app/model/limit/demand.js'
import { nextPosition } from '../../../../src/app/model/limit/queue.js'
import { initialState, type LimiterState, reducers } from '../../../../src/app/model/limit/state.js'

const LIMITS = [1, 2, 3]
const arrival = fc.record({
  priority: fc.constantFrom<Priority>(1, 3, 5),
  fairnessKey: fc.constantFrom('a', 'b'),
  otherLimits: fc.oneof(fc.constant(LIMITS), fc.subarray(LIMITS)),
})
const service = fc.constant('serve' as const)
const withdrawal = fc.record({ withdraws: fc.nat() })
type Operation = typeof arrival | typeof service | typeof withdrawal extends fc.Arbitrary<infer T> ? T : never

/** After each operation, yields the limits that all waiters need: according to the summary, and according to the waiters. */
function* sharedLimitsAfter(operations: readonly Operation[]) {
  const state = initialState()
  const { front } = state.queue
  for (const [at, operation] of operations.entries()) {
    apply(state, operation, `job/${at}#1`)
    if (front.length === 0) continue
    const claim = { priority: 1, demand: { sharedLimits: LIMITS } }
    const summarized = stricterDemandOf(claim, front[0]!, state.needs)?.sharedLimits ?? LIMITS
    const actual = LIMITS.filter((limit) => front.every(({ combination }) => combination?.otherLimits.includes(limit)))
    yield { summarized, actual }
  }
}

function apply(state: LimiterState, operation: Operation, name: string): void {
  const { front } = state.queue
  if (operation !== 'serve' && 'priority' in operation) {
    const { otherLimits, ...sender } = operation
    const combined = otherLimits.length === 0 ? {} : { combination: { otherLimits, kind: otherLimits.length } }
    const position = nextPosition(state.queue, { ...sender, ...combined, settings: {}, declaredAt: 0 })
    reducers.enqueued(state, { name, position, since: 0, ...combined })
  } else if (front.length === 0) return
  else if (operation === 'serve') reducers.dequeued(state)
  else reducers.withdrawn(state, front[operation.withdraws % front.length]!)
}

it('the summary of a queue says exactly which limits all its waiters need', async () => {
  const property = fc.property(fc.array(fc.oneof(arrival, arrival, service), { size: 'medium' }), (operations) => {
    for (const { summarized, actual } of sharedLimitsAfter(operations)) expect(summarized).toEqual(actual)
  })
  await fc.assert(property)
})

it('after withdrawals, the summary never claims that a waiter needs a limit that it does not', async () => {
  const operation = fc.oneof(arrival, arrival, service, withdrawal)
  const property = fc.property(fc.array(operation, { size: 'medium' }), (operations) => {
    for (const { summarized, actual } of sharedLimitsAfter(operations))
      expect(actual).toEqual(expect.arrayContaining([...summarized]))
  })
  await fc.assert(property)
})
