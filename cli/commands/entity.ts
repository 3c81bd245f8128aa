import { type Command, Option } from 'commander'
import { fromStoredCommit } from '../../src/app/model/entity/log/commit.js'
import { PendingWork } from '../../src/app/model/entity/pending/pending-work.js'
import { type EntityFailure, type EntityKey, shardNumber } from '../../src/app/model/entity/rows.js'
import { entityExists, readTail, rowsOldestFirst } from '../../src/app/runtime/base/log.js'
import { repairsUpToOf } from '../../src/app/runtime/host/app.js'
import { describeEntityFailure, listFailures, readFailures } from '../../src/app/runtime/storage/inspect/failures.js'
import { entityIds, type StoredEntityType } from '../../src/app/runtime/storage/inspect/lists.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import type { Holdfast } from '../../src/client/index.js'
import { causeOf, describePresent, effectsOf, jsonOf, timeOf } from '../../src/platform/console/commit-text.js'
import {
  type AppCommandOptions,
  appOption,
  type EntityName,
  entityArgument,
  findTypes,
  withApp,
  withAppOf,
} from '../admin/apps.js'
import { lastRevisionBefore, readCommits } from '../admin/history.js'
import { clusterCommand, commandGroup, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { integer, pointInTime } from '../input/arguments.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { printable } from '../output/printable.js'
import { type Terminal, writeJson, writeLine, writeResult } from '../output/terminal.js'
import { callCommand, queryCommand } from './entity-call.js'
import { restoreEntityCommand } from './entity-restore.js'

interface RevisionOptions extends AppCommandOptions {
  readonly revision?: number
}

interface HistoryOptions extends RevisionOptions {
  readonly since?: number
  readonly reverse?: true
  readonly limit: number
}

interface ListOptions extends AppCommandOptions {
  readonly suspended?: true
  readonly failing?: true
  readonly limit: number
}

export function entityCommand(context: Context): Command {
  return commandGroup('entity', {}, [
    listCommand(context),
    getCommand(context),
    historyCommand(context),
    callCommand(context),
    queryCommand(context),
    resumeCommand(context),
    rebuildCommand(context),
    restoreEntityCommand(context),
    deleteCommand(context),
    eraseHistoryCommand(context),
  ])
}

function listCommand(context: Context): Command {
  const { terminal } = context
  return clusterCommand('list', {
    summary: 'list entities',
    details: 'Prints one line per entity, in no particular order. It works without a running host.',
    examples: ['holdfast entity list table', 'holdfast entity list --suspended --limit 0'],
    json: JSON_LINES,
  })
    .argument('[type]', 'only entities of this type')
    .option('--suspended', 'only entities that accept no calls because their code failed')
    .addOption(
      new Option('--failing', 'list failing timers and loads, blocked outboxes, large entities, NaNs').conflicts(
        'suspended',
      ),
    )
    .option('--limit <n>', 'print at most this many, or all with 0', integer({ min: 0 }), 100)
    .addOption(appOption('only entities of this app'))
    .action((name: string | undefined, options: ListOptions) =>
      withCluster(context, options, async (db) => {
        let remaining = options.limit || Number.POSITIVE_INFINITY
        // Workflow runs and consumer partitions can have these problems too.
        const category = options.suspended || options.failing ? 'any' : 'entity'
        for (const entityType of await findTypes(db, options, category, name)) {
          const { app, type } = entityType
          for await (const { id, failure } of listEntities(db, entityType, options)) {
            if (remaining === 0) return terminal.note(`there are more than ${options.limit}; --limit 0 prints all\n`)
            remaining--
            const text = failure === undefined ? `${type}/${id}` : `${type}/${id}  ${describeEntityFailure(failure)}`
            await writeLine(terminal, options.json ? JSON.stringify({ app, type, id, failure }) : printable(text))
          }
        }
      }),
    )
}

async function* listEntities(
  db: Holdfast,
  type: StoredEntityType,
  { suspended, failing }: ListOptions,
): AsyncGenerator<{ id: string; failure?: EntityFailure }> {
  if (failing) {
    for (const kind of ['timer', 'tick', 'presence', 'load', 'outbox', 'size', 'nan'] as const)
      yield* listFailures(db, type, kind)
  } else {
    for await (const id of entityIds(db, type, suspended ? 'suspended' : 'all')) yield { id }
  }
}

function getCommand(context: Context): Command {
  return clusterCommand('get', {
    summary: 'print the state of an entity',
    details: "A host must be running, because the state is computed by the entity's code.",
    examples: ['holdfast entity get table/t-17', 'holdfast entity get table/t-17 --revision 4000'],
  })
    .addArgument(entityArgument())
    .option('--revision <n>', 'print the state as of this revision', integer({ min: 0 }))
    .addOption(appOption())
    .action((name: EntityName, options: RevisionOptions) =>
      withEntity(context, name, options, async (entity) => {
        const { db, appName, exists } = entity
        if (!exists && options.revision === undefined) return reportNotFound(context, name)
        warnOfProblems(context.terminal, entity)
        if (entity.present.size > 0 && options.revision === undefined)
          context.terminal.note(`present: ${printable(describePresent(entity.present))}\n`)
        const state = await withApp(db, appName, options, (app) =>
          app.entity(name.type, name.id).stateAt(options.revision),
        )
        await writeJson(context.terminal, valueToJson(state))
      }),
    )
}

function historyCommand(context: Context): Command {
  return clusterCommand('history', {
    summary: 'print the commits of an entity, oldest first',
    details: 'It works without a running host.',
    examples: [
      'holdfast entity history table/t-17 --since 2d',
      'holdfast entity history table/t-17 --reverse --limit 20',
    ],
    json: JSON_LINES,
  })
    .addArgument(entityArgument())
    .option(
      '--since <time>',
      'only commits since then: 2027-01-31T12:00Z, or 2h for two hours ago',
      pointInTime('past'),
    )
    .option('--revision <n>', 'only commits up to this revision', integer({ min: 0 }))
    .option('--reverse', 'print the newest commit first')
    .option('--limit <n>', 'stop after this many commits, or print all with 0', integer({ min: 0 }), 0)
    .addOption(appOption())
    .action((name: EntityName, options: HistoryOptions) =>
      withEntity(context, name, options, (entity) => printHistory(context.terminal, entity, options)),
    )
}

async function printHistory(terminal: Terminal, entity: LocatedEntity, options: HistoryOptions): Promise<void> {
  const { db, key } = entity
  const { since, reverse: isReverse = false } = options
  warnOfProblems(terminal, entity)
  const upTo = Math.min(entity.revision, options.revision ?? entity.revision)
  const after = since === undefined ? 0 : await lastRevisionBefore(db, key, { timeMs: since, upTo })
  await noteMissingHistory(terminal, entity, after)
  let remaining = options.limit || Number.POSITIVE_INFINITY
  for await (const { revision, commit } of readCommits(db, key, { after, upTo, isReverse, limit: remaining + 1 })) {
    if (remaining === 0) return terminal.note(`there are more than ${options.limit}; --limit 0 prints all\n`)
    remaining--
    const { deltas: _, ...stored } = commit
    const shown = fromStoredCommit(stored)
    const lines = options.json
      ? [jsonOf({ revision, ...stored })]
      : [`${revision} ${timeOf(shown.timeMs)} ${causeOf(shown)}`, ...effectsOf(shown)]
    await writeLine(terminal, lines.map(printable).join('\n    '))
  }
}

function resumeCommand(context: Context): Command {
  return clusterCommand('resume', {
    summary: 'let a suspended entity accept calls again, or retry its failing timers now',
    examples: ['holdfast entity resume table/t-17'],
  })
    .addArgument(entityArgument())
    .addOption(appOption())
    .action((name: EntityName, options: AppCommandOptions) =>
      withEntity(context, name, options, async ({ db, appName, suspendedFor, failures }) => {
        await withApp(db, appName, options, (app) => app.resumeEntity(name.type, name.id))
        const wasSuspended = suspendedFor !== undefined
        const isRetried = failures.some(({ kind }) => kind !== 'outbox')
        const text = wasSuspended || isRetried ? 'resumed' : 'the entity was not suspended'
        await writeResult(context.terminal, options, { wasSuspended }, text)
      }),
    )
}

function rebuildCommand(context: Context): Command {
  return clusterCommand('rebuild', {
    summary: 'compute the state of an entity again from its events',
    details: `
Applies the events with the reducers that the host runs now, commits the result, and prints it. Use it
after correcting a reducer, because a deploy alone never changes the effect of past events.`,
    examples: ['holdfast entity rebuild table/t-17 --dry-run', 'holdfast entity rebuild table/t-17 --from 4000'],
  })
    .addArgument(entityArgument())
    .option('--from <revision>', 'keep the state as of this revision, and apply only later events', integer({ min: 1 }))
    .option('--dry-run', 'print the rebuilt state without committing it')
    .addOption(appOption())
    .action((name: EntityName, options: AppCommandOptions & { from?: number; dryRun?: true }) =>
      withEntity(context, name, options, async ({ db, appName, exists }) => {
        if (!exists) return reportNotFound(context, name)
        const { from, dryRun } = options
        const rebuilt = await withApp(db, appName, options, (app) =>
          app.rebuildEntity(name.type, name.id, { from, dryRun }),
        )
        await writeJson(context.terminal, valueToJson(rebuilt))
      }),
    )
}

function deleteCommand(context: Context): Command {
  return clusterCommand('delete', {
    summary: 'delete an entity',
    details: `
Deletes the state and the timers at once, and the history after the type's retention. A host must be
running. Exits with 1 if the entity does not exist. Messages that it has sent are still delivered;
to drop them, see \`holdfast outbox\`.`,
    examples: ['holdfast entity delete table/t-17'],
  })
    .addArgument(entityArgument())
    .addOption(appOption())
    .action(async (name: EntityName, options: AppCommandOptions) => {
      const { type, id } = name
      const existed = await withAppOf(context, options, ['entity', type], (app) => app.deleteEntity(type, id))
      if (existed) await writeResult(context.terminal, options, {}, 'deleted')
      else reportNotFound(context, name)
    })
}

function eraseHistoryCommand(context: Context): Command {
  return clusterCommand('erase-history', {
    summary: "permanently erase an entity's past events, replies and states",
    details: `
The current state and rows stay. After \`holdfast entity delete\`, this removes the entity altogether. It
waits until the entity's messages are delivered and its consumers have read the history. A host must be
running.`,
    examples: ['holdfast entity erase-history table/t-17'],
  })
    .addArgument(entityArgument())
    .addOption(appOption())
    .action(async ({ type, id }: EntityName, options: AppCommandOptions) => {
      const onProgress = (rows: number) => context.terminal.note(`${rows} rows of its collections so far\n`)
      await withAppOf(context, options, ['entity', type], (app) =>
        repairsUpToOf(app, { type, id }, undefined).eraseHistory(onProgress),
      )
      await writeResult(context.terminal, options, {}, 'erased')
    })
}

interface LocatedEntity {
  readonly db: Holdfast
  readonly appName: string
  readonly key: EntityKey
  /** False if only the entity's log remains. */
  readonly exists: boolean
  readonly revision: number
  readonly createdRevision: number | null
  readonly present: ReadonlySet<string>
  /** The reason why the entity is suspended, if it is. */
  readonly suspendedFor: string | undefined
  readonly failures: readonly EntityFailure[]
}

/** Connects and runs `action` on an entity. If nothing is stored about the entity, the command exits with 1. */
function withEntity(
  context: Context,
  { type, id }: EntityName,
  options: AppCommandOptions,
  action: (entity: LocatedEntity) => Promise<void>,
): Promise<void> {
  return withCluster(context, options, async (db) => {
    const { app: appName, shards } = (await findTypes(db, options, 'any', type))[0]!
    const key: EntityKey = { shard: { app: appName, type, number: shardNumber(id, shards) }, id }
    const [{ tail, suspension }, failures] = await Promise.all([readTail(db, key), readFailures(db, key)])
    if (tail === null && suspension === null) return reportNotFound(context, { type, id })
    const exists = entityExists(tail) || suspension !== null
    const { present } = PendingWork.after(tail)
    const createdRevision = tail?.snapshot.createdRevision ?? null
    const revision = tail?.revision ?? 0
    const suspendedFor = suspension?.reason
    return action({ db, appName, key, exists, revision, createdRevision, present, suspendedFor, failures })
  })
}

function reportNotFound(context: Context, { type, id }: EntityName): void {
  context.exitCode = EXIT_NOT_FOUND
  context.terminal.note(`not found: ${type}/${id} does not exist\n`)
}

/** Says nothing if the commit `after` is kept, because all that were asked for then are too. */
async function noteMissingHistory(terminal: Terminal, entity: LocatedEntity, after: number): Promise<void> {
  const { db, key, createdRevision } = entity
  for await (const { revision } of rowsOldestFirst(db, key, { limit: 1 })) {
    if (createdRevision === null || revision <= Math.max(createdRevision, after)) return
    const advice = 'to keep commits for longer, raise or remove the retention of the type'
    terminal.note(`the commits before ${revision} have expired or were erased; ${advice}\n`)
  }
}

function warnOfProblems(terminal: Terminal, { suspendedFor, failures }: LocatedEntity): void {
  if (suspendedFor !== undefined) terminal.note(`the entity is suspended: ${printable(suspendedFor)}\n`)
  for (const failure of failures) {
    const frames = failure.stack?.split('\n').filter((line) => /^\s+at /.test(line)) ?? []
    terminal.note(`${[describeEntityFailure(failure), ...frames].map(printable).join('\n')}\n`)
  }
}
