import { describe, expect, it } from 'vitest'
import { PHASES } from '../../../src/testing/simulator/faults/phases.js'
import { REQUIRED_CELLS } from '../runner/coverage-exceptions.js'
import { runJob } from '../runner/run-job.js'

/** One fault for each phase. `npm run sim -- --scenarios` runs every combination. */
const sample = PHASES.map((phase, at) => {
  const cells = REQUIRED_CELLS.filter((cell) => cell.phase === phase)
  return cells[(7 * at) % cells.length]!
})

describe('directed scenarios', () => {
  it.each(sample)('$name takes effect during $phase, and the cluster recovers', async (cell) => {
    const { violation, missed, report } = await runJob({ seed: 1, cell })
    if (violation !== null) throw new Error(report)
    expect(missed).toBe(null)
  })
})
