import { Argument, Command } from 'commander'
import { type ClusterOptions, deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

const id = integer({ min: 1, max: Number.MAX_SAFE_INTEGER })

export function transferCommand(context: Context): Command {
  return new Command('transfer')
    .description('transfer leadership of a range to another node, while it serves')
    .addArgument(new Argument('<range>', 'id of the range, see `holdfast ranges`').argParser(id))
    .addArgument(new Argument('<node>', 'id of the new leader, a node that has a replica').argParser(id))
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Succeeds at once if the node already leads the range. If the node lags behind or does not answer,
the transfer is refused and the old leader stays.

Examples:
  holdfast transfer 2 3`,
    )
    .action(async (range: number, to: number, options: ClusterOptions) => {
      await withCluster(context, options, (db) => db.cluster.transferLeader({ range, to }))
      if (options.json) await writeJson(context.terminal, { range, leader: to })
      else await writeLine(context.terminal, `range ${range} is led by node ${to}`)
    })
}
