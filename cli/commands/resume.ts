import { Argument, Command } from 'commander'
import { keys, type RestoredRow } from '../../src/app/entity/rows.js'
import { chosenApps } from '../admin/apps.js'
import { type ClusterOptions, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { table } from '../output/tables.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function resumeCommand(context: Context): Command {
  const { terminal } = context
  return new Command('resume')
    .description('let hosts run an app that was restored from a backup')
    .addArgument(new Argument('[app]', 'without it, the apps that wait are listed'))
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Hosts then do all that the app owed at the moment of the backup: timers, messages, tasks, consumers.
What the original has done of that since, or still does, is done twice. So stop its hosts first, or
make sure that the new ones reach nothing real.

Examples:
  holdfast resume
  holdfast resume shop`,
    )
    .action((app: string | undefined, options: ClusterOptions) =>
      withCluster(context, options, async (db) => {
        const apps = await chosenApps(db, app)
        if (app !== undefined) {
          const { deleted: resumed } = await db.delete(keys.restored(app))
          if (options.json) return writeJson(terminal, { app, resumed })
          return writeLine(terminal, resumed ? `hosts may run ${app} now` : `${app} was not waiting: hosts may run it`)
        }
        const rows = await db.getMany<RestoredRow>(apps.map(keys.restored))
        const waiting = rows.flatMap((row, at) => (row === undefined ? [] : [{ app: apps[at]!, ...row }]))
        if (options.json) return writeJson(terminal, waiting)
        if (waiting.length === 0) return writeLine(terminal, 'no app waits')
        const cells = waiting.map((each) => [each.app, new Date(each.atMs).toISOString(), each.cluster])
        await terminal.write(table(['WAITING APP', 'AS OF', 'FROM CLUSTER'], cells))
      }),
    )
}
