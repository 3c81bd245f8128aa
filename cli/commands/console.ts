import { once } from 'node:events'
import { Command, Option } from 'commander'
import { serveConsole } from '../apps.js'
import { address, type ClusterOptions, deadlineOption, endpointOption } from '../arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeLine } from '../terminal.js'

export function consoleCommand(context: Context): Command {
  return new Command('console')
    .description('serve pages that show the cluster, its hosts, runs, entities and data')
    .addOption(
      new Option('--listen <host:port>', 'on loopback; port 0: any free one')
        .argParser(address)
        .default('127.0.0.1:7700'),
    )
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addHelpText(
      'after',
      `
Runs until Ctrl-C. \`holdfast dev\` serves the same pages by itself.

Examples:
  holdfast console
  holdfast console -e 10.0.0.5:7400 --listen 127.0.0.1:8080`,
    )
    .action((options: ClusterOptions & { listen: string }) =>
      withCluster(context, options, async (db) => {
        const { url, close } = await serveConsole(db, options.listen)
        const stopped = Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')])
        await writeLine(context.terminal, `The console is at ${url}`)
        await stopped
        close()
      }),
    )
}
