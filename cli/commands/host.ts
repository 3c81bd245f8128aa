import type { Command } from 'commander'
import { taskLabel } from '../../src/app/model/workflow/api/task-label.js'
import { listOfIntactApps } from '../../src/app/runtime/base/row-shapes.js'
import { readHosts } from '../../src/app/runtime/storage/inspect/lists.js'
import { type AppCommandOptions, appOption, selectApps } from '../admin/apps.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

export function hostCommand(context: Context): Command {
  const list = clusterCommand('list', {
    summary: 'list the hosts of all apps',
    details: `
Hosts send a heartbeat every second, and count as down after three seconds without one. LAST SEEN is
measured with this machine's clock. SHARDS counts the shards that a host owns, and ENTITIES the
entities in its memory.`,
    examples: ['holdfast host list', 'holdfast host list --app game --json'],
  })
    .addOption(appOption('only the hosts of this app'))
    .action(async (options: AppCommandOptions) => {
      const hosts = await withCluster(context, options, async (db) =>
        listOfIntactApps(await selectApps(db, options.app), (app) => readHosts(db, [app], Date.now())),
      )
      const rows = hosts.map(({ app, host, address, libraryVersion, up, seenMs, shards, entities, serves, tasks }) => {
        const names = [...serves, ...Object.keys(tasks).filter((task) => taskLabel(task) === task)].join(',')
        const seen = `${Math.round(seenMs / 1_000)}s`
        return [app, host, address, libraryVersion, up ? 'up' : 'down', seen, shards, entities, names]
      })
      const headings = ['APP', 'HOST', 'ADDRESS', 'VERSION', 'STATE', 'LAST SEEN', 'SHARDS', 'ENTITIES', 'SERVES']
      await writeResult(context.terminal, options, hosts, table(headings, rows))
    })
  return commandGroup('host', {}, [list])
}
