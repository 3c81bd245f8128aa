import { clockNemeses } from './clocks.js'
import { dataLossNemeses } from './data-loss.js'
import { diskNemeses } from './disks.js'
import { fsyncNemeses } from './fsync-errors.js'
import { fsyncLost } from './lost-writes.js'
import { delay, loss } from './packets.js'
import { partitionNemeses } from './partitions.js'
import { powerNemeses } from './power.js'
import { processNemeses } from './processes.js'
import { rangeNemeses } from './ranges.js'
import { replies } from './replies.js'
import { slowNode } from './slow-node.js'
import type { Nemesis } from './types.js'

/** Returns all nemeses, in the order of `--list`. Call it once per run, because some keep state about the cluster. */
export function allNemeses(): Nemesis[] {
  return [
    ...processNemeses,
    slowNode,
    ...partitionNemeses,
    loss,
    delay,
    replies(),
    ...clockNemeses(),
    ...powerNemeses,
    ...fsyncNemeses,
    fsyncLost,
    ...diskNemeses,
    ...dataLossNemeses,
    ...rangeNemeses,
  ]
}

/** Names that stand for several nemeses: `kill` for all whose names begin with `kill-`. */
const GROUPS = ['kill', 'pause', 'partition', 'clock', 'powercut', 'torn', 'eio', 'disk']

export function groupsOf(nemeses: readonly Nemesis[]): Map<string, readonly Nemesis[]> {
  const groups = new Map([['all', nemeses]])
  for (const group of GROUPS) {
    groups.set(
      group,
      nemeses.filter(({ name }) => name.startsWith(`${group}-`)),
    )
  }
  return groups
}
