import { COVERAGE_CELLS, type CoverageCell } from '../../src/testing/simulator/plans/directed.js'

interface Exception extends CoverageCell {
  readonly reason: string
}

/** Faults that can't take effect in a phase, with the reasons. */
const exceptions: readonly Exception[] = [
  { name: 'snapshot corrupt', phase: 'idle', reason: 'it damages a snapshot in transfer, so the cluster is not idle' },
]

/** All combinations of fault and phase without the exceptions. */
export const cellsToMeet: readonly CoverageCell[] = COVERAGE_CELLS.filter(
  ({ name, phase }) => !exceptions.some((each) => each.name === name && each.phase === phase),
)
