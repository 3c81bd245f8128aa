import type { Command } from 'commander'
import type { Holdfast, PlacementReport } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { NodeMembership } from '../../src/common/base/placement.js'
import { describeEstimate, pluralize } from '../../src/common/base/placement.js'
import type { NodePlacement } from '../../src/common/protocol/placement.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, integer } from '../input/arguments.js'
import { formatSize } from '../input/size.js'
import { placementReports } from '../output/placement-reports.js'
import { type Terminal, writeResult } from '../output/terminal.js'

interface EvacuationOptions extends ClusterOptions {
  readonly cancel?: true
  readonly wait: boolean
  /** Only `node drain` has this. */
  readonly force?: true
}

/** An operation that moves work off a node. `node drain` and `node decommission` differ only in these fields. */
interface Evacuation {
  readonly verb: 'drain' | 'decommission'
  /** The node's membership while the operation is in progress. */
  readonly membership: NodeMembership
  start(db: Holdfast, node: number, options: EvacuationOptions): Promise<void>
  /** Throws if the node must not be stopped, although nothing remains on it. */
  checkStoppable?(db: Holdfast, node: number, options: EvacuationOptions): Promise<void>
  /** Describes what is still on the node. Returns null once the operation is complete. */
  remaining(node: NodePlacement): string | null
  /** Completes the sentence "node 3 …". */
  readonly successMessage: string
}

export const DRAIN: Evacuation = {
  verb: 'drain',
  membership: 'draining',
  start: (db, node, { force }) => db.cluster.drain(node, { force }),
  // Another node may have failed while the leaderships were moving.
  checkStoppable: (db, node, { force }) => db.cluster.drain(node, { force }),
  remaining: ({ leaders }) => (leaders === 0 ? null : `${pluralize(leaders, 'leadership')} left to transfer`),
  successMessage: 'is drained and leads no range',
}

export const DECOMMISSION: Evacuation = {
  verb: 'decommission',
  membership: 'decommissioning',
  start: (db, node) => db.cluster.decommission(node),
  remaining({ membership, replicas, bytes }) {
    if (membership === 'decommissioned') return null
    return replicas === 0
      ? 'no voter left, finishing'
      : `${pluralize(replicas, 'replica')} (${formatSize(bytes)}) left to move`
  },
  successMessage: 'is decommissioned and can be shut down',
}

/** Adds the argument, options and action that `node drain` and `node decommission` share to `command`. */
export function withEvacuation(context: Context, evacuation: Evacuation, command: Command): Command {
  const { terminal } = context
  return command
    .argument('<node>', 'the node id, from `holdfast node list`', integer({ min: 1, max: 2 ** 32 - 1 }))
    .option('--cancel', 'return the node to normal service')
    .option('--no-wait', 'return immediately; the operation continues, as it does after Ctrl-C')
    .action(async (node: number, options: EvacuationOptions) => {
      const waits = options.wait && !options.cancel
      const membership = await withCluster(context, options, async (db) => {
        if (options.cancel) {
          await checkCancelMatches(evacuation, db, node)
          await db.cluster.recommission(node)
          return 'active'
        }
        await evacuation.start(db, node, options)
        if (!waits) return evacuation.membership
        const reached = await waitUntilEvacuated(evacuation, db, terminal, node)
        await evacuation.checkStoppable?.(db, node, options)
        return reached
      })
      const text = `node ${node} ${waits ? evacuation.successMessage : `is ${membership}`}`
      await writeResult(terminal, options, { node, membership }, text)
    })
}

/**
 * Rejects a --cancel for the wrong operation. Otherwise a maintenance script that ends with `drain --cancel` could
 * bring back a node that was decommissioned meanwhile.
 */
async function checkCancelMatches({ verb }: Evacuation, db: Holdfast, node: number): Promise<void> {
  const { membership = 'active' } = (await db.cluster.placement()).nodes.find(({ id }) => id === node) ?? {}
  const startedBy = membership === 'draining' ? 'drain' : 'decommission'
  if (membership === 'active' || startedBy === verb) return
  const undo = `holdfast node ${startedBy} ${node} --cancel`
  throw new HoldfastError('FAILED_PRECONDITION', `node ${node} is ${membership}: \`${undo}\` undoes that`)
}

/** Prints progress until nothing remains on the node, and returns the node's final membership. */
async function waitUntilEvacuated(evacuation: Evacuation, db: Holdfast, terminal: Terminal, id: number) {
  let lastLine = ''
  const printIfChanged = (line: string) => {
    if (line !== lastLine) terminal.note(`${line}\n`)
    lastLine = line
  }
  for await (const report of placementReports(db)) {
    if (typeof report === 'string') {
      printIfChanged(report)
      continue
    }
    const node = report.nodes.find((each) => each.id === id)!
    const remaining = evacuation.remaining(node)
    if (remaining === null) return node.membership
    if (node.membership !== evacuation.membership) break
    printIfChanged(`node ${id}: ${remaining}${progressDetail(report, node)}`)
  }
  throw new HoldfastError('CANCELLED', `the ${evacuation.verb} of node ${id} was cancelled`)
}

/** Says how many moves off the node are running, or else what blocks them. */
function progressDetail(
  { running, progress, settings, problems: [problem] }: PlacementReport,
  node: NodePlacement,
): string {
  const moves = running.filter(({ from }) => from === node.id).length
  const estimate = progress !== null && node.membership === 'decommissioning' ? `, ${describeEstimate(progress)}` : ''
  if (moves > 0) return `, ${moves} in progress${estimate}`
  if (settings.paused) return '; placement is paused until you run `holdfast placement resume`'
  return problem !== undefined && node.replicas > 0 ? `; range ${problem.range}: ${problem.reason}` : ''
}
