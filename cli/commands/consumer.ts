import { type Command, InvalidArgumentError } from 'commander'
import { adviceOnGap } from '../../src/app/model/consumer/partition.js'
import { readConsumer } from '../../src/app/runtime/storage/inspect/consumers.js'
import { notFound } from '../../src/common/base/arguments.js'
import { describeRetentionHold } from '../../src/platform/console/commit-text.js'
import { type AppCommandOptions, appOption, findTypes, withApp, withAppOf } from '../admin/apps.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { oneLine, table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

export function consumerCommand(context: Context): Command {
  const retry = clusterCommand('retry', {
    summary: "retry a consumer's dead letters now",
    examples: ['holdfast consumer retry leaders'],
  })
    .argument('<name>', 'the consumer')
    .addOption(appOption())
    .action(async (name: string, options: AppCommandOptions) => {
      await withAppOf(context, options, ['consumer', name], (app) => app.consumer(name).retry())
      await writeResult(context.terminal, options, {}, 'retrying')
    })

  const skip = clusterCommand('skip', {
    summary: 'permanently skip a dead-lettered commit',
    examples: ["holdfast consumer skip leaders 't-17#4711'"],
  })
    .argument('<name>', 'the consumer')
    .argument('<id#revision>', 'the commit, as `holdfast consumer list` shows it', parseCommit)
    .addOption(appOption())
    .action(async (name: string, [id, revision]: [string, number], options: AppCommandOptions) => {
      await withAppOf(context, options, ['consumer', name], (app) => app.consumer(name).skip(id, revision))
      await writeResult(context.terminal, options, {}, 'skipped')
    })

  const acknowledge = clusterCommand('acknowledge', {
    summary: 'accept the loss of the commits that a consumer has missed',
    details: 'The consumer continues with the commits that are left. Its output lacks the others for good.',
    examples: ['holdfast consumer acknowledge leaders'],
  })
    .argument('<name>', 'the consumer')
    .addOption(appOption())
    .action(async (name: string, options: AppCommandOptions) => {
      await withAppOf(context, options, ['consumer', name], (app) => app.consumer(name).acknowledgeMissed())
      await writeResult(context.terminal, options, {}, 'acknowledged')
    })

  return commandGroup('consumer', {}, [listCommand(context), retry, skip, acknowledge, deleteCommand(context)])
}

function deleteCommand(context: Context): Command {
  return clusterCommand('delete', {
    summary: 'permanently delete a consumer that no host runs any more',
    details: `
Deletes its position, rows, dead letters and undelivered messages, and releases the commits that its
source keeps for it. A host that starts with the consumer later creates a new one. If the command is
interrupted, repeat it with --app.`,
    examples: ['holdfast consumer delete leaders'],
  })
    .argument('<name>', 'the consumer')
    .addOption(appOption())
    .action(async (name: string, options: AppCommandOptions) => {
      await withCluster(context, options, async (db) => {
        // A consumer whose deletion was interrupted is no longer registered.
        const appName = options.app ?? (await findTypes(db, options, 'consumer', name))[0]!.app
        const existed = await withApp(db, appName, options, (app) => app.consumer(name).delete())
        if (!existed) throw notFound('the consumer', name, 'one that `holdfast consumer list` shows')
      })
      await writeResult(context.terminal, options, {}, 'deleted')
    })
}

function listCommand(context: Context): Command {
  return clusterCommand('list', {
    summary: 'list consumers with their lag and dead letters',
    details: `
LAG, DEAD LETTERS and MISSED count commits. HOLD is how long the source keeps unread commits beyond
its retention. Commits that were deleted unread are MISSED, and stop the consumer until acknowledged.`,
    examples: ['holdfast consumer list'],
  })
    .argument('[name]', 'only this consumer')
    .addOption(appOption('only consumers of this app'))
    .action(async (name: string | undefined, options: AppCommandOptions) => {
      const consumers = await withCluster(context, options, async (db) => {
        const types = await findTypes(db, options, 'consumer', name)
        return Promise.all(
          types.map(async (each) => ({ app: each.app, name: each.type, ...(await readConsumer(db, each)) })),
        )
      })
      const rows = consumers.map((each) => {
        const deadLetters = each.deadLetters.reduce((sum, { commits }) => sum + commits, 0)
        return [
          each.app,
          each.name,
          each.source,
          each.partitions,
          each.lag,
          deadLetters,
          each.missed,
          describeRetentionHold(each.retentionHoldMs),
        ]
      })
      const failures = consumers.flatMap((each) =>
        each.deadLetters.map(({ id, revision, error }) => [each.name, `${id}#${revision}`, error].map(oneLine)),
      )
      const tables = [table(['APP', 'CONSUMER', 'SOURCE', 'PARTITIONS', 'LAG', 'DEAD LETTERS', 'MISSED', 'HOLD'], rows)]
      if (failures.length > 0) tables.push(table(['CONSUMER', 'COMMIT', 'ERROR'], failures))
      for (const { app, name } of consumers.filter(({ isStopped }) => isStopped))
        tables.push(`${name} has stopped at missed commits; ${adviceOnGap(app, name)}`)
      await writeResult(context.terminal, options, consumers, tables.join('\n'))
    })
}

function parseCommit(text: string): [id: string, revision: number] {
  const [, id, revision] = /^(.+)#(\d{1,15})$/s.exec(text) ?? []
  if (id === undefined) throw new InvalidArgumentError("Expected ID#REVISION, as in 't-17#4711'.")
  return [id, Number(revision)]
}
