import { Command, Option } from 'commander'
import { jsonOption } from '../input/arguments.js'
import type { Context } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function forkCommand(context: Context): Command {
  return new Command('fork')
    .description('turn copies of the data of all nodes into a new cluster')
    .addOption(new Option('--data <folder>', 'a copy of the data directory of one node').makeOptionMandatory())
    .addOption(new Option('--name <name>', 'name of the new cluster; the same for all its nodes').makeOptionMandatory())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
For running a backup beside the original, or for a staging cluster with real data. Run it once for
each copied directory, in any order, with the same name; use a different name for every further copy
of the same cluster. The node must not be running. Then start the nodes, with the new peer addresses
of all of them in --join; "init" is not needed.

Examples:
  holdfast fork --data /restore/node-1 --name staging
  holdfast fork --data /restore/node-2 --name staging`,
    )
    .action(async ({ data, name, json }: { data: string; name: string; json?: true }) => {
      const { forkNode } = await import('../../src/server/index.js')
      const forked = await forkNode({ dataDirectory: data, name })
      if (json) return writeJson(context.terminal, forked)
      const { node, cluster, from } = forked
      await writeLine(context.terminal, `node ${node} of cluster ${cluster}, a copy of cluster ${from}`)
    })
}
