import { Command } from 'commander'
import { type ClusterOptions, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { rangesTable } from '../output/status-tables.js'
import { writeJson } from '../output/terminal.js'

export function rangesCommand(context: Context): Command {
  return new Command('ranges')
    .description('list all ranges with their span, leader and replicas')
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Examples:
  holdfast ranges
  holdfast ranges --json`,
    )
    .action(async (options: ClusterOptions) => {
      const { terminal } = context
      const status = await withCluster(context, options, (db) => db.cluster.status())
      if (options.json) {
        await writeJson(terminal, status.ranges)
      } else {
        await terminal.write(rangesTable(status))
      }
    })
}
