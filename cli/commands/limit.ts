import type { Command } from 'commander'
import { type LimitStatus, readLimits } from '../../src/app/runtime/storage/inspect/limits.js'
import type { Holdfast } from '../../src/client/types.js'
import { type AppCommandOptions, appOption, findTypes } from '../admin/apps.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { oneLine, table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

type AppLimitStatus = LimitStatus & { readonly app: string }

export function limitCommand(context: Context): Command {
  const list = clusterCommand('list', {
    summary: 'list the limits that are in use, with their holders and waiters',
    details: `
Each key of a limit has its own line. With a name, it also lists the runs that hold a permit, and
the next waiters. A permit is released when its step or run ends, is cancelled or is terminated.`,
    examples: ['holdfast limit list', 'holdfast limit list per-tenant'],
  })
    .argument('[name]', 'only this limit')
    .addOption(appOption('only limits of this app'))
    .action(async (name: string | undefined, options: AppCommandOptions) => {
      const limits = await withCluster(context, options, (db) => findLimits(db, options, name))
      const tables = name === undefined ? [summaryTable(limits)] : [summaryTable(limits), runsTable(limits)]
      await writeResult(context.terminal, options, limits, tables.join('\n'))
    })
  return commandGroup('limit', {}, [list])
}

async function findLimits(db: Holdfast, options: AppCommandOptions, name?: string): Promise<AppLimitStatus[]> {
  const found: AppLimitStatus[] = []
  for (const { app } of await findTypes(db, options, 'limiter'))
    for await (const status of readLimits(db, app, name)) found.push({ app, ...status })
  const sortKey = (each: AppLimitStatus) => [each.app, each.name, each.key].join(' ')
  return found.sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1))
}

function summaryTable(limits: readonly AppLimitStatus[]): string {
  const rows = limits.map(({ app, name, key = '', concurrency = '', ordered, rate, holders, waiting }) => [
    app,
    name,
    oneLine(key),
    ordered ? `${concurrency}, ordered` : concurrency,
    rate === undefined ? '' : `${rate.count} per ${rate.perMs / 1_000} s`,
    holders.length,
    waiting,
  ])
  return table(['APP', 'LIMIT', 'KEY', 'CONCURRENCY', 'RATE', 'HOLDERS', 'WAITERS'], rows)
}

function runsTable(limits: readonly AppLimitStatus[]): string {
  const rows = limits.flatMap(({ key = '', ordered, holders, next }) => {
    const row = (state: string, { run, since }: LimitStatus['holders'][number]) => [
      oneLine(key),
      oneLine(run),
      state,
      new Date(since).toISOString(),
    ]
    return [
      ...holders.map((holder) => row('holds', holder)),
      ...next.map((waiter) => row(ordered ? 'waits' : `waits, priority ${waiter.priority}`, waiter)),
    ]
  })
  return table(['KEY', 'RUN', 'STATE', 'SINCE'], rows)
}
