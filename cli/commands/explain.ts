import { Argument, Command } from 'commander'
import { type ClusterOptions, deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function explainCommand(context: Context): Command {
  const id = integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
  return new Command('explain')
    .description('say where a range is, where it goes, and why not elsewhere')
    .addArgument(new Argument('<range>', 'id of the range, see `holdfast ranges`').argParser(id))
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
A voter is a replica that counts for the majority. A node weighs the size of its ranges plus 1 MiB for
each. "Placement" in docs/guides/operations.md has the rules.

Examples:
  holdfast explain 2`,
    )
    .action(async (range: number, options: ClusterOptions) => {
      const lines = await withCluster(context, options, (db) => db.cluster.explain(range))
      if (options.json) await writeJson(context.terminal, lines)
      else await writeLine(context.terminal, lines.join('\n  '))
    })
}
