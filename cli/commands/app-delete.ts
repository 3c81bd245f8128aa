import type { Command } from 'commander'
import { expectName } from '../../src/app/model/entity/definition.js'
import { requirePermission } from '../../src/app/process/security.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { deleteDeployedApp } from '../../src/platform/deploy/delete-app.js'
import { hasDeployment } from '../../src/platform/deploy/spec.js'
import { withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { writeResult } from '../output/terminal.js'

export function deleteAppCommand(context: Context): Command {
  return clusterCommand('delete', {
    summary: 'permanently delete an app, with its entities, runs, releases, secrets and logs',
    details: `
A deployed app is stopped first. Hosts that you run yourself must have been stopped. Keys, tables and
buckets that the app's code has written stay, and so do users and roles. If the command is interrupted,
repeat it. It needs the permission host:APP, and for a deployed app also deploy:APP and runner:APP.`,
    examples: ['holdfast app delete preview-17 --yes'],
  })
    .argument('<app>', 'the app')
    .option('--yes', 'confirm that the app and all its data are to be deleted')
    .action(async (app: string, options: ClusterOptions & { yes?: true }) => {
      expectName('the app', app)
      if (!options.yes) throw new HoldfastError('INVALID_ARGUMENT', `deleting ${app} cannot be undone: pass --yes`)
      const access = { app, permission: 'host', mayBeNew: true } as const
      const existed = await withDeployment(context, options, access, async (deployment) => {
        // A missing permission must not show halfway.
        const verbs = (await hasDeployment(deployment)) ? (['deploy', 'runner'] as const) : []
        for (const verb of verbs) await requirePermission(deployment.db, verb, app)
        return deleteDeployedApp(deployment)
      })
      if (existed) return writeResult(context.terminal, options, { app, deleted: true }, `deleted ${app}`)
      context.exitCode = EXIT_NOT_FOUND
      context.terminal.note(`not found: the app ${app} does not exist\n`)
    })
}
