import { Command } from 'commander'
import { type ClusterOptions, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { tryPlacement } from '../output/placement-reports.js'
import { nodesTable } from '../output/status-tables.js'
import { writeJson } from '../output/terminal.js'

export function nodesCommand(context: Context): Command {
  return new Command('nodes')
    .description('list the nodes')
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Examples:
  holdfast nodes
  holdfast nodes --json`,
    )
    .action(async (options: ClusterOptions) => {
      const { terminal } = context
      await withCluster(context, options, async (db) => {
        const status = await db.cluster.status()
        if (options.json) await writeJson(terminal, status.nodes)
        else await terminal.write(nodesTable(status, await tryPlacement(db, status)))
      })
    })
}
