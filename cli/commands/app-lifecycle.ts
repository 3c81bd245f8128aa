/** The subcommands of `holdfast app` that apply only to deployed apps. */
import type { Command } from 'commander'
import { setStopped } from '../../src/platform/deploy/operations.js'
import { printWarnings, withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import type { ClusterOptions } from '../input/arguments.js'
import { writeResult } from '../output/terminal.js'

export function lifecycleCommands(context: Context): Command[] {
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
    switchCommand('stop', 'stop the hosts of a deployed app, and keep it from waking; its work waits'),
    switchCommand('start', 'let a stopped app run again'),
  ]
}
