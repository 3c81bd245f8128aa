import { Command } from 'commander'
import { readHosts } from '../../src/app/host/inspect/lists.js'
import { type AppCommandOptions, appOption, chosenApps } from '../admin/apps.js'
import { deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { table } from '../output/tables.js'
import { writeJson } from '../output/terminal.js'

export function hostsCommand(context: Context): Command {
  return new Command('hosts')
    .description('list the processes that run entities, workflows and tasks')
    .addOption(appOption('only those of this app'))
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Hosts report every second. SEEN is the age of the last report, by the clock of this machine; after
three seconds a host counts as gone. GROUPS are those that it owns, ENTITIES those in its memory.

Examples:
  holdfast hosts
  holdfast hosts --app game --json`,
    )
    .action(async (options: AppCommandOptions) => {
      const hosts = await withCluster(context, options, async (db) => {
        return readHosts(db, await chosenApps(db, options.app), Date.now())
      })
      if (options.json) return writeJson(context.terminal, hosts)
      const rows = hosts.map(({ app, host, address, up, seenMs, shards, entities, entityTypes, tasks }) => {
        const kinds = entityTypes
          .map(({ type, schemaVersion }) => (schemaVersion === 1 ? type : `${type}@${schemaVersion}`))
          .concat(Object.keys(tasks))
          .join(',')
        return [app, host, address, up ? 'up' : 'gone', `${Math.round(seenMs / 1_000)}s`, shards, entities, kinds]
      })
      await context.terminal.write(
        table(['APP', 'HOST', 'ADDRESS', 'STATE', 'SEEN', 'GROUPS', 'ENTITIES', 'RUNS'], rows),
      )
    })
}
