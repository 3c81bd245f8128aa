import type { Command } from 'commander'
import { LIBRARY_VERSION } from '../../src/common/base/library.js'
import { finalizeUpgrade } from '../../src/platform/deploy/upgrade.js'
import { selectApps } from '../admin/apps.js'
import { withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import type { ClusterOptions } from '../input/arguments.js'
import { writeResult } from '../output/terminal.js'

export function finalizeUpgradeCommand(context: Context): Command {
  return clusterCommand('finalize-upgrade', {
    summary: "complete a rolling upgrade, after which the app's runners and hosts cannot be downgraded",
    details: `
Upgraded hosts keep to the previous version's format of data and requests until you run this command.
It fails while a runner or host of the app has another minor version than this tool. It cannot see
the processes that only call the app, so upgrade those first. You can still roll back to any release.`,
    examples: ['holdfast app finalize-upgrade shop'],
  })
    .addArgument(appArgument())
    .action((app: string, options: ClusterOptions) =>
      withDeployment(context, options, { app, permission: 'host', mayBeNew: true }, async (deployment) => {
        await selectApps(deployment.db, app)
        const { previousFormat, format } = await finalizeUpgrade(deployment)
        const text =
          previousFormat === format
            ? `nothing to finalize: ${app} has format ${format}, the newest of Holdfast ${LIBRARY_VERSION}`
            : `the upgrade of ${app} is finalized: its format was raised from ${previousFormat} to ${format}`
        await writeResult(context.terminal, options, { app, previousFormat, format }, text)
      }),
    )
}
