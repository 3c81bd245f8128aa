import { expect, it } from 'vitest'
import type { WorkflowContext } from '../../../../../src/app/index.js'
import { Execution } from '../../../../../src/app/runtime/worker/functions/execution.js'
import { silentLogger } from '../../../../../src/common/base/ports.js'
import { upTo } from '../../entities/fixtures.js'
import { pay } from './harness.js'

it('a function that has mapped more items than it can remember gets one warning, and goes on', async () => {
  const handler = async (ctx: unknown) => {
    for (const page of upTo(53)) {
      const customers = upTo(10_000).map((row) => `${page}/${row}`)
      await (ctx as WorkflowContext).map(pay, customers)
    }
  }
  const call = { handler, workflow: 'flow', runId: 'r', input: null, failsOnUncaught: false, logger: silentLogger }
  const execution = new Execution(call)
  const warnings: string[] = []
  let turn = await execution.takeTurn(0)
  while (turn.steps.length > 0) {
    turn = await execution.takeTurn(0, { step: turn.steps[0]!.name, value: [], bytes: 1 })
    warnings.push(...(turn.warnings ?? []))
  }
  expect(warnings).toEqual([expect.stringContaining('has mapped 500000 items')])
  expect(execution.ending).toMatchObject({ type: 'returned' })
  expect(execution.causes.bytes).toBeLessThanOrEqual(40e6)
})
