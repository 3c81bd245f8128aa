import type { Command } from 'commander'
import type { RestoreRules } from '../../src/app/model/entity/lifecycle/restore.js'
import { shardNumber } from '../../src/app/model/entity/rows.js'
import { entityRestorerOf } from '../../src/app/runtime/host/app.js'
import { readEarlierTail } from '../../src/app/runtime/storage/earlier-tail.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { timeOf } from '../../src/platform/console/commit-text.js'
import {
  type AppCommandOptions,
  appOption,
  type EntityName,
  entityArgument,
  findTypes,
  withApp,
} from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { integer } from '../input/arguments.js'
import { writeResult } from '../output/terminal.js'
import { dueTimersOption, warnOfConsumers } from '../restore/entities.js'

interface RestoreFlags extends AppCommandOptions, Pick<RestoreRules, 'dueTimers'> {
  readonly revision?: number
  readonly stateOnly: boolean
  readonly dryRun: boolean
}

export function restoreEntityCommand(context: Context): Command {
  return clusterCommand('restore', {
    summary: 'undo the deletion of an entity, or return it to an earlier revision',
    details: `
Adds a commit with the earlier state and timers, so the history is kept. No message is sent again.
A host must be running. If the type's retention has passed, use "holdfast backup restore-data".

The rows of collections have no history. They come back with a deleted entity, but if they have changed
since the revision, the command refuses.`,
    examples: ['holdfast entity restore table/t-17', 'holdfast entity restore table/t-17 --revision 4000 --dry-run'],
  })
    .addArgument(entityArgument())
    .option('--revision <n>', 'the revision to return to (default: the last before its deletion)', integer({ min: 1 }))
    .option('--state-only', 'restore the state and timers, and leave the rows of collections as they are', false)
    .addOption(dueTimersOption())
    .option('--dry-run', 'print what would happen, and change nothing', false)
    .addOption(appOption())
    .action(({ type, id }: EntityName, flags: RestoreFlags) =>
      withCluster(context, flags, async (db) => {
        const { revision, dueTimers, stateOnly, dryRun } = flags
        const { app: appName, shards } = (await findTypes(db, flags, 'entity', type))[0]!
        const tail = await readEarlierTail(
          db,
          { shard: { app: appName, type, number: shardNumber(id, shards) }, id },
          revision,
        )
        await warnOfConsumers(context.terminal, db, { app: appName, type })
        const rows = stateOnly ? ('keep' as const) : undefined
        const options = { overwrite: revision !== undefined, includeErased: false, dueTimers, dryRun, rows }
        const outcome = await withApp(db, appName, flags, (app) => entityRestorerOf(app)({ type, id }, tail, options))
        if (outcome.status === 'conflict')
          throw new HoldfastError('CONDITION_FAILED', `${type}/${id} was not restored: ${outcome.reason}`)
        const verb = outcome.status === 'unchanged' ? 'it already has' : dryRun ? 'would restore' : 'restored'
        const text = `${verb} the state of revision ${tail.revision}, from ${timeOf(tail.timeMs)}`
        await writeResult(context.terminal, flags, { ...outcome, from: tail.revision, dryRun }, text)
      }),
    )
}
