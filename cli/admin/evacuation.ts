import { Argument, Command } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Holdfast, NodeMembership, NodePlacement } from '../../src/client/index.js'
import { type ClusterOptions, deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { placementReports } from '../output/placement-reports.js'
import { type Terminal, writeJson, writeLine } from '../output/terminal.js'

/** What `drain` and `decommission` differ in. */
interface Evacuation {
  readonly name: 'drain' | 'decommission'
  readonly intent: NodeMembership
  /** What the node has yet to give up; null: nothing. */
  remainder(node: NodePlacement): string | null
  readonly success: string
}

export function evacuationCommand(context: Context, evacuation: Evacuation): Command {
  const { terminal } = context
  return new Command(evacuation.name)
    .addArgument(
      new Argument('<node>', 'id of the node, see `holdfast nodes`').argParser(integer({ min: 1, max: 2 ** 32 - 1 })),
    )
    .option('--cancel', 'make it an ordinary node again')
    .option('--no-wait', 'only start it; without this, Ctrl-C ends the waiting and nothing else')
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .action(async (node: number, options: ClusterOptions & { cancel?: true; wait: boolean }) => {
      const waits = options.wait && !options.cancel
      const intent = await withCluster(context, options, async (db) => {
        if (options.cancel) await refuseOther(evacuation, db, node)
        await db.cluster[options.cancel ? 'recommission' : evacuation.name](node)
        if (waits) return follow(evacuation, { db, terminal, node })
        return options.cancel ? 'active' : evacuation.intent
      })
      if (options.json) await writeJson(terminal, { node, intent })
      else await writeLine(terminal, `node ${node} ${waits ? evacuation.success : `is ${intent}`}`)
    })
}

/** A script that ends its maintenance with `drain --cancel` must not bring back a node that was retired meanwhile. */
async function refuseOther({ name }: Evacuation, db: Holdfast, node: number): Promise<void> {
  const { membership = 'active' } = (await db.cluster.placement()).nodes.find(({ id }) => id === node) ?? {}
  const begunBy = membership === 'draining' ? 'drain' : 'decommission'
  if (membership === 'active' || begunBy === name) return
  const state = membership === 'decommissioned' ? 'has left' : `is ${membership}`
  throw new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} ${state}: \`holdfast ${begunBy} ${node} --cancel\` undoes that`,
  )
}

async function follow(
  { name, intent, remainder }: Evacuation,
  { db, terminal, node }: { db: Holdfast; terminal: Terminal; node: number },
) {
  let last = ''
  const tell = (line: string) => {
    if (line !== last) terminal.note(`${line}\n`)
    last = line
  }
  for await (const report of placementReports(db)) {
    if (typeof report === 'string') {
      tell(report)
      continue
    }
    const found = report.nodes.find(({ id }) => id === node)!
    const left = remainder(found)
    if (left === null) return found.membership
    if (found.membership !== intent) break
    const [problem] = found.replicas > 0 ? report.problems : []
    const hindrance = report.settings.paused
      ? '; placement is paused, until `holdfast placement --resume`'
      : problem && `; range ${problem.range}: ${problem.reason}`
    const moving = report.running.filter(({ from }) => from === node).length
    tell(`node ${node}: ${left}${moving > 0 ? `, ${moving} under way` : (hindrance ?? '')}`)
  }
  throw new HoldfastError('CANCELLED', `the ${name} of node ${node} was cancelled`)
}
