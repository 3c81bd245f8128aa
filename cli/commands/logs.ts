import { type Command, Option } from 'commander'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { followLogs, LOG_LEVELS, type LogLine, readLogs } from '../../src/platform/deploy/logs.js'
import { withDeployment } from '../admin/deployments.js'
import { clusterCommand, JSON_LINES } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import { type ClusterOptions, integer, pointInTime } from '../input/arguments.js'
import { interruptible } from '../interrupt.js'
import { formatLogLine } from '../output/app-logs.js'

const DEFAULT_TAIL = 200

interface LogsOptions extends ClusterOptions {
  readonly follow?: true
  readonly since?: number
  readonly run?: string
  readonly level?: LogLine['level']
  readonly search?: string
  readonly tail?: number
}

export function logsCommand(context: Context): Command {
  return clusterCommand('logs', {
    details: `
The cluster keeps three days or 64 MiB of logs for each app. Above 64 KiB per second and host, lines
are dropped and counted.`,
    examples: [
      'holdfast logs shop --follow',
      'holdfast logs shop --since 1h --run checkout/order-7',
      'holdfast logs shop --level warn --search timeout',
    ],
    json: JSON_LINES,
  })
    .addArgument(appArgument())
    .option('-f, --follow', 'keep printing new lines until Ctrl-C')
    .option('--since <time>', 'only lines since this time, or of the last 10m, 2h, …', pointInTime('past'))
    .option('--run <workflow/id>', 'only the lines of this run; a top-level run includes its descendants')
    .addOption(new Option('--level <level>', 'only the lines of this level and above').choices(LOG_LEVELS))
    .option('--search <text>', 'only the lines that contain this text, in upper or lower case')
    .option('--tail <n>', `only the last n lines (default: ${DEFAULT_TAIL}, or all with --since)`, integer({ min: 0 }))
    .action((app: string, options: LogsOptions) => printLogs(context, app, options))
}

function printLogs(context: Context, app: string, options: LogsOptions): Promise<void> {
  const { since: sinceMs, run, level, search: text, tail = sinceMs === undefined ? DEFAULT_TAIL : undefined } = options
  if (run !== undefined && !run.includes('/')) throw invalidArgument('--run', run, 'WORKFLOW/ID')
  const query = { sinceMs, run, level, text, limit: tail }
  const format = (line: LogLine) =>
    options.json ? JSON.stringify(line) : `${new Date(line.time).toISOString()} ${formatLogLine(line)}`
  const print = (lines: readonly LogLine[]) => context.terminal.write(lines.map((line) => `${format(line)}\n`).join(''))
  return withDeployment(context, options, { app, permission: 'inspect' }, async ({ db }) => {
    if (!options.follow) return print(await readLogs(db, app, query))
    await interruptible(async (signal) => {
      try {
        for await (const lines of followLogs(db, app, query, signal)) await print(lines)
      } catch (error) {
        if (!signal.aborted) throw error
      }
    })
  })
}
