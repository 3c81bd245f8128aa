/** The subcommands of `holdfast app` that apply only to deployed apps. */
import type { Command } from 'commander'
import { readAppHealth, readPermissionOf } from '../../src/platform/deploy/health.js'
import { setStopped } from '../../src/platform/deploy/operations.js'
import { readAppStatus } from '../../src/platform/deploy/status.js'
import type { AppStatus } from '../../src/platform/deploy/types.js'
import { printWarnings, withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import type { ClusterOptions } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { problemsText } from '../output/problems.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

export function lifecycleCommands(context: Context): Command[] {
  const status = clusterCommand('status', {
    summary: 'show the hosts of a deployed app, and why it is awake, asleep or crashing',
    examples: ['holdfast app status shop'],
  })
    .addArgument(appArgument())
    .action((app: string, options: ClusterOptions) =>
      withDeployment(context, options, { app, permission: 'inspect' }, async ({ db }) => {
        const found = await readAppStatus(db, app, Date.now())
        const health = await readAppHealth({ db, nowMs: Date.now(), mayRead: readPermissionOf(db) }, app)
        const problems = health.problems.filter(({ kind }) => kind !== 'deployment')
        await writeResult(
          context.terminal,
          options,
          { ...found, problems },
          describeStatus(found) + problemsText(problems),
        )
      }),
    )

  const switchCommand = (verb: 'stop' | 'start', summary: string) =>
    clusterCommand(verb, { summary, examples: [`holdfast app ${verb} shop`] })
      .addArgument(appArgument())
      .action((app: string, options: ClusterOptions) =>
        withDeployment(context, options, { app, permission: 'deploy' }, async (deployment) => {
          const stopped = verb === 'stop'
          printWarnings(context.terminal, await setStopped(deployment, stopped))
          await writeResult(context.terminal, options, { app, stopped }, `${stopped ? 'stopped' : 'started'} ${app}`)
        }),
      )

  return [
    status,
    switchCommand('stop', 'stop the hosts of a deployed app, and keep it from waking; its work waits'),
    switchCommand('start', 'let a stopped app run again'),
  ]
}

function describeStatus({ app, state, reason, release, wakeAt, hosts, failedRelease }: AppStatus): string {
  const total = (counts = {}) => Object.values<number>(counts).reduce((sum, count) => sum + count, 0)
  const lines = (text: string) => text.split('\n').map(printable).join('\n')
  const rows = hosts.map(({ id, runner, release, phase, load, tasks, unreachable }) => [
    `host-${id}`,
    printable(runner),
    release,
    unreachable === null ? phase : 'unreachable',
    total(load?.running),
    total(load?.queued),
    `${Math.round(100 * (load?.utilization ?? 0))}%`,
    tasks?.join() ?? 'everything',
  ])
  const headings = ['HOST', 'RUNNER', 'RELEASE', 'STATE', 'RUNNING', 'QUEUED', 'BUSY', 'SERVES']
  return [
    `App:      ${app}`,
    `Release:  ${release ?? '-'}`,
    `State:    ${state}${wakeAt === null ? '' : ` until ${new Date(wakeAt).toISOString()}`}`,
    `Reason:   ${lines(reason)}`,
    ...(failedRelease === null ? [] : [`Warning:  ${lines(failedRelease.message)}`]),
    rows.length === 0 ? '' : `\n${table(headings, rows)}`,
  ].join('\n')
}
