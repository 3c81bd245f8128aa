import { COVERAGE_CELLS, type CoverageCell } from '../../../src/testing/simulator/plans/directed.js'

interface Exception extends CoverageCell {
  readonly reason: string
}

/** Faults that can't take effect in a phase, with the reasons. */
const exceptions: readonly Exception[] = [
  {
    name: 'snapshot corrupt',
    phase: 'idle',
    reason: 'the fault corrupts a snapshot in transit, so the cluster is not idle',
  },
]

/** The combinations of fault and phase that `npm run sim -- --ci` must cover. */
export const REQUIRED_CELLS: readonly CoverageCell[] = COVERAGE_CELLS.filter(
  ({ name, phase }) => !exceptions.some((each) => each.name === name && each.phase === phase),
)
