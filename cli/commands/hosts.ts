import { Command } from 'commander'
import type { Holdfast } from '../../src/client/index.js'
import { GONE_AFTER_MS, readListing } from '../../src/host/routing/directory.js'
import { type AppCommandOptions, appOption, chosenApps } from '../apps.js'
import { deadlineOption, endpointOption, jsonOption } from '../arguments.js'
import { type Context, withCluster } from '../context.js'
import { table } from '../tables.js'
import { writeJson } from '../terminal.js'

export function hostsCommand(context: Context): Command {
  return new Command('hosts')
    .description('list the processes that run entities')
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
        const apps = await chosenApps(db, options.app)
        return (await Promise.all(apps.map((app) => hostsOf(db, app)))).flat()
      })
      if (options.json) return writeJson(context.terminal, hosts)
      const rows = hosts.map(({ app, host, address, up, seenMs, groups, entities, runs }) => {
        const kinds = runs.map(({ kind, shape }) => (shape === 1 ? kind : `${kind}@${shape}`)).join(',')
        return [app, host, address, up ? 'up' : 'gone', `${Math.round(seenMs / 1_000)}s`, groups, entities, kinds]
      })
      await context.terminal.write(
        table(['APP', 'HOST', 'ADDRESS', 'STATE', 'SEEN', 'GROUPS', 'ENTITIES', 'RUNS'], rows),
      )
    })
}

async function hostsOf(db: Holdfast, app: string) {
  const { hosts } = await readListing(db, app)
  return [...hosts].map(([host, { address, writtenMs, groups, residents, runs }]) => {
    const seenMs = Math.max(0, Date.now() - writtenMs)
    return { app, host, address, up: seenMs <= GONE_AFTER_MS, seenMs, groups, entities: residents, runs }
  })
}
