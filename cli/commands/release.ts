import type { Command } from 'commander'
import { deleteRelease, listReleases } from '../../src/platform/deploy/releases.js'
import { withDeployment } from '../admin/deployments.js'
import { clusterCommand, commandGroup } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import { type ClusterOptions, integer } from '../input/arguments.js'
import { formatSize } from '../input/size.js'
import { oneLine, table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

export function releaseCommand(context: Context): Command {
  const list = clusterCommand('list', {
    summary: 'list the stored releases of an app',
    details: 'The last 20 releases are kept, and for each task version the last release that has it (KEPT FOR).',
    examples: ['holdfast release list shop'],
  })
    .addArgument(appArgument())
    .action(async (app: string, options: ClusterOptions) => {
      const releases = await withDeployment(context, options, { app, permission: 'inspect' }, listReleases)
      const rows = releases.map(
        ({ release, status, createdAt, author, libraryVersion, bytes, sha256, providedTasks }) => [
          release,
          status,
          new Date(createdAt).toISOString(),
          oneLine(author),
          oneLine(libraryVersion),
          formatSize(bytes),
          sha256.slice(0, 12),
          providedTasks.join() || '-',
        ],
      )
      const headings = ['RELEASE', 'STATUS', 'CREATED', 'AUTHOR', 'VERSION', 'SIZE', 'SHA-256', 'KEPT FOR']
      await writeResult(context.terminal, options, releases, table(headings, rows))
    })

  const remove = clusterCommand('delete', {
    summary: 'delete a release, unless it is active or an open run needs one of its tasks',
    examples: ['holdfast release delete shop 3'],
  })
    .addArgument(appArgument())
    .argument('<release>', 'the number of the release', integer({ min: 1 }))
    .action((app: string, release: number, options: ClusterOptions) =>
      withDeployment(context, options, { app, permission: 'deploy' }, async (deployment) => {
        await deleteRelease(deployment, release)
        await writeResult(context.terminal, options, { app, release }, `deleted release ${release} of ${app}`)
      }),
    )

  return commandGroup('release', {}, [list, remove])
}
