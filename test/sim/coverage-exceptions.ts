import { CELLS, type Cell } from '../../src/testing/simulator/plans/directed.js'

interface Exception extends Cell {
  readonly reason: string
}

/** Faults that can't take effect in a phase, with the reasons. */
const exceptions: readonly Exception[] = [
  { name: 'snapshot corrupt', phase: 'idle', reason: 'it damages a snapshot in transfer, so the cluster is not idle' },
]

/** All combinations of fault and phase without the exceptions. */
export const cellsToMeet: readonly Cell[] = CELLS.filter(
  ({ name, phase }) => !exceptions.some((each) => each.name === name && each.phase === phase),
)
