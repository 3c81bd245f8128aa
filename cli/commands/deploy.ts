import { type Command, Option } from 'commander'
import { expectAppFile } from '../../src/platform/deploy/bundle.js'
import { rollback } from '../../src/platform/deploy/operations.js'
import type { ActivateOptions, DeployOptions } from '../../src/platform/deploy/types.js'
import { deployFile, printActivation, printNewFiles, withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument, appName } from '../input/apps.js'
import { type ClusterOptions, commaList, duration, integer } from '../input/arguments.js'

const dropOption = () =>
  new Option(
    '--drop <name,…>',
    'allow the release to lack these functions, workflows, entities, consumers or TYPE/COLLECTION',
  ).argParser(commaList)

export function deployCommand(context: Context): Command {
  return clusterCommand('deploy', {
    details: `
Everything that the file exports is deployed, with the files and npm packages of its project. Hidden
files, keys, databases, exports, data files that no code names, and what .gitignore or .holdfastignore
lists stay out. A release that contains one of the app's secrets is refused. Types are not checked.

A runner first loads the release, and replays the open runs of its workflow functions for up to 15 s.
If that fails, or if the release is incompatible with the stored data, the previous one keeps
serving. The old hosts stay until a new one has proved healthy, and a release that crashes is
rolled back. The command returns once old code takes no new work, and prints the app's HTTP addresses.`,
    examples: ['holdfast deploy app.ts --app shop'],
  })
    .argument('<file>', "the file that exports the app's definitions")
    .requiredOption('--app <name>', 'the app, which is created if it does not exist', appName)
    .addOption(dropOption())
    .option('--raise-version', 'allow higher entity versions, which rules out a rollback to earlier releases')
    .option('--allow-divergence', 'deploy even if open runs of workflow functions would diverge, and so become stuck')
    .option(
      '--migrate-timeout <duration>',
      "time limit of the app's migrate hook (default: 1m, or a longer --timeout)",
      duration(),
    )
    .option(
      '--min-healthy-time <duration>',
      'how long a new host must stay up before it replaces the old ones (default: 5s)',
      duration({ minMs: 0, maxMs: 3_600_000 }),
    )
    .action(async (file: string, options: ClusterOptions & DeployOptions & { app: string }) => {
      const { app } = options
      await expectAppFile(file)
      await withDeployment(context, options, { app, permission: 'deploy', mayBeNew: true }, async (deployment) => {
        const activated = await deployFile(deployment, file, {
          ...options,
          onBundled: (bundle) => printNewFiles(context.terminal, deployment, bundle),
        })
        await printActivation(context.terminal, options, deployment, activated)
      })
    })
}

export function rollbackCommand(context: Context): Command {
  return clusterCommand('rollback', {
    details:
      "Only the code changes. The app's data, environment variables and secrets stay as they are.\nOpen runs are replayed afterwards, in the background. A deploy in progress is cancelled.\nNo later release is started again, unless you name it here. Runs that need its code wait for a fix.",
    examples: ['holdfast rollback shop', 'holdfast rollback shop 12'],
  })
    .addArgument(appArgument())
    .argument('[release]', 'a number from "holdfast release list" (default: the previous release)', integer({ min: 1 }))
    .addOption(dropOption())
    .action((app: string, release: number | undefined, options: ClusterOptions & ActivateOptions) =>
      withDeployment(context, options, { app, permission: 'deploy' }, async (deployment) =>
        printActivation(context.terminal, options, deployment, await rollback(deployment, release, options)),
      ),
    )
}
