import type { Command } from 'commander'
import { causeOfPause } from '../../src/app/runtime/routing/home.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { pauseApp, previewResume, type ResumePreview, resumeApp } from '../../src/platform/deploy/pause.js'
import type { DeployContext } from '../../src/platform/deploy/types.js'
import { selectApps } from '../admin/apps.js'
import { printWarnings, withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import type { ClusterOptions } from '../input/arguments.js'
import { table } from '../output/tables.js'
import { writeLine, writeResult } from '../output/terminal.js'

const SHARED_KEYS = `Equal work gets the same idempotency keys and ctx.uuid() values as in the original. If that is still
in use, give this copy its own accounts with providers, or they may skip the original's requests.`

export function pauseCommand(context: Context): Command {
  return clusterCommand('pause', {
    summary: 'keep an app from starting any work, while you inspect or repair it',
    details: `
Timers, messages, tasks, workflows, schedules, consumers and ticks wait, and HTTP requests get 503.
Tasks that are running finish. Queries, commands, repairs and deploys keep working. The command
returns once all running hosts have confirmed the pause.`,
    examples: ['holdfast app pause shop'],
  })
    .addArgument(appArgument())
    .action((app: string, options: ClusterOptions) =>
      withExistingApp(context, options, app, async (deployment) => {
        const { runningTasks } = await pauseApp(deployment)
        const text = `paused ${app}${runningTasks > 0 ? `; tasks that are still finishing: ${runningTasks}` : ''}`
        await writeResult(context.terminal, options, { app, paused: true, runningTasks }, text)
      }),
    )
}

export function resumeCommand(context: Context): Command {
  const { terminal } = context
  return clusterCommand('resume', {
    summary: 'show the work that a paused app would start, and with --yes let it run',
    details: `
Without --yes it changes nothing, and exits with 5 if the app is paused. A copy repeats whatever the
original has done since it was copied. So stop the original's hosts first, or make sure that the copy
cannot reach real systems; see docs/guides/staging.md.`,
    examples: ['holdfast app resume shop', 'holdfast app resume shop --yes'],
  })
    .addArgument(appArgument())
    .option('--yes', 'resume the app')
    .action((app: string, options: ClusterOptions & { yes?: true }) =>
      withExistingApp(context, options, app, async (deployment) => {
        const preview = await previewResume(deployment)
        if (preview === null) return writeResult(terminal, options, { app, resumed: false }, `${app} is not paused`)
        if (!options.yes) {
          await writeResult(terminal, options, { app, resumed: false, ...preview }, describePreview(app, preview))
          throw new HoldfastError('FAILED_PRECONDITION', `${app} is still paused; to resume it, add --yes`)
        }
        if (!options.json) await writeLine(terminal, describePreview(app, preview))
        printWarnings(terminal, await resumeApp(deployment))
        await writeResult(terminal, options, { app, resumed: true, ...preview }, `resumed ${app}`)
      }),
    )
}

function withExistingApp(
  context: Context,
  options: ClusterOptions,
  app: string,
  action: (deployment: DeployContext) => Promise<void>,
): Promise<void> {
  return withDeployment(context, options, { app, permission: 'deploy', mayBeNew: true }, async (deployment) => {
    await selectApps(deployment.db, app)
    await action(deployment)
  })
}

function describePreview(app: string, { pause, due, inheritedSecrets }: ResumePreview): string {
  const rows = due.map(({ name, kind, count, isPartial }) => [name, kind, isPartial ? `${count}+` : count])
  const parts = [
    `${app} is paused: ${causeOfPause(pause)}.`,
    rows.length === 0 ? 'It has no pending work.' : table(['NAME', 'PENDING', 'COUNT'], rows).trimEnd(),
  ]
  if (pause.reason === 'copy' || pause.reason === 'unrecorded') parts.push(SHARED_KEYS)
  if (inheritedSecrets.length > 0) {
    const advice = `To replace one, run \`holdfast env set ${app} NAME --secret\`.`
    parts.push(`Once resumed, it gets these secrets of the original: ${inheritedSecrets.join(', ')}.\n${advice}`)
  }
  return parts.join('\n\n')
}
