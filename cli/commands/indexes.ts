import type { Command } from 'commander'
import type { IndexHandle } from '../../src/app/index.js'
import type { AnyIndexRow } from '../../src/app/runtime/storage/indexes/read.js'
import { describeIndexState, readIndexStatuses } from '../../src/app/runtime/storage/indexes/status.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import {
  type AppCommandOptions,
  appOption,
  type EntityName,
  entityArgument,
  findTypes,
  parseValue,
  withAppOf,
} from '../admin/apps.js'
import { expectComparableBounds } from '../admin/index-bounds.js'
import { clusterCommand, commandGroup, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { integer } from '../input/arguments.js'
import { oneLine, table } from '../output/tables.js'
import { writeJson, writeResult } from '../output/terminal.js'

const BOUNDS = ['prefix', 'start', 'end'] as const

type BoundOptions = AppCommandOptions & Partial<Record<(typeof BOUNDS)[number], string>>

const REPAIRS = {
  rebuild: {
    summary: 'build an index again from the states of its entities',
    details: 'Reads of the index fail until the build has finished.',
    done: 'rebuilding',
  },
  drop: {
    summary: 'delete an index that no running host declares',
    details: 'A rollback to code that declares it then has to build it again.',
    done: 'dropped',
  },
}

export function indexCommand(context: Context): Command {
  const spec = {
    details: `
An index is named TYPE/INDEX. A collection is read like an index whose first field is the entity's id,
which --prefix must have. Only "list" works without a running host.`,
  }
  const repairs = [repairCommand(context, 'rebuild'), repairCommand(context, 'drop')]
  return commandGroup('index', spec, [listCommand(context), scanCommand(context), countCommand(context), ...repairs])
}

function listCommand(context: Context): Command {
  return clusterCommand('list', {
    summary: 'list indexes and collections, with the progress of builds',
    examples: ['holdfast index list', 'holdfast index list auction'],
  })
    .argument('[type]', 'only indexes of this entity type')
    .addOption(appOption('only indexes of this app'))
    .action((name: string | undefined, options: AppCommandOptions) =>
      withCluster(context, options, async (db) => {
        const indexes = []
        const collections = []
        for (const stored of await findTypes(db, options, 'entity', name)) {
          const { app, type } = stored
          for (const status of await readIndexStatuses(db, stored)) indexes.push({ app, type, ...status })
          for (const { name, key } of stored.collections ?? [])
            collections.push({ app, type, name, on: ['$id', ...key], state: 'ready', isCollection: true })
        }
        const rows = indexes.map((each) => [
          each.app,
          `${each.type}/${each.name}`,
          oneLine(each.on.join()),
          oneLine(each.include.join()),
          each.state,
          describeIndexState(each),
        ])
        for (const { app, type, name, on, state } of collections)
          rows.push([app, oneLine(`${type}/${name}`), oneLine(on.join()), '', state, 'a collection'])
        const causes = indexes.flatMap(({ type, name, blockedBy }) =>
          blockedBy.map(({ id, error }) => `${type}/${name} waits for the entity ${oneLine(id)}: ${oneLine(error)}\n`),
        )
        const text = table(['APP', 'INDEX', 'ON', 'INCLUDE', 'STATE', 'DETAILS'], rows) + causes.join('')
        await writeResult(context.terminal, options, [...indexes, ...collections], text)
      }),
    )
}

function scanCommand(context: Context): Command {
  const command = clusterCommand('scan', {
    summary: 'print the rows of an index or collection, one JSON object per line',
    examples: [
      `holdfast index scan auction/ending --prefix '["acme","open"]' --limit 20`,
      `holdfast index scan wallet/lines --prefix '["ann"]' --reverse`,
      `holdfast index scan ticket/due --prefix '["acme"]' --end '["acme",{"$date":"2027-02-01T00:00:00Z"}]'`,
    ],
    json: JSON_LINES,
  })
  return withBounds(command)
    .option('--reverse', 'in descending order')
    .option('--limit <n>', 'at most this many rows, or all with 0', integer({ min: 0 }), 100)
    .action((name: EntityName, options: BoundOptions & { reverse?: true; limit: number }) =>
      withBoundedIndex(context, name, options, async (index, bounds) => {
        const { reverse, limit } = options
        let remaining = limit || Number.POSITIVE_INFINITY
        for await (const row of index.scan({ ...bounds, reverse })) {
          if (remaining === 0) return context.terminal.note(`there are more than ${limit}; --limit 0 prints all\n`)
          remaining--
          await writeJson(context.terminal, valueToJson(row))
        }
      }),
    )
}

function countCommand(context: Context): Command {
  const command = clusterCommand('count', {
    summary: 'count the rows of an index or collection',
    examples: [`holdfast index count auction/ending --prefix '["acme"]'`],
  })
  return withBounds(command).action(async (name: EntityName, options: BoundOptions) => {
    const count = await withBoundedIndex(context, name, options, (index, bounds) => index.count(bounds))
    await writeResult(context.terminal, options, { count }, String(count))
  })
}

function repairCommand(context: Context, verb: keyof typeof REPAIRS): Command {
  const { done, ...spec } = REPAIRS[verb]
  const command = clusterCommand(verb, { ...spec, examples: [`holdfast index ${verb} auction/ending`] })
  return withIndex(command).action(async ({ type, id: name }: EntityName, options: AppCommandOptions) => {
    await withAppOf(context, options, ['entity', type], (app) => app.index(type, name)[verb]())
    await writeResult(context.terminal, options, { [done]: true }, done)
  })
}

function withIndex(command: Command): Command {
  return command.addArgument(entityArgument('<type/index>', 'the index')).addOption(appOption())
}

function withBounds(command: Command): Command {
  return withIndex(command)
    .option('--prefix <json>', 'only rows whose leading fields have the values in this array')
    .option('--start <json>', 'only rows from these values on')
    .option('--end <json>', 'only rows before these values')
}

function withBoundedIndex<T>(
  context: Context,
  { type, id: name }: EntityName,
  options: BoundOptions,
  action: (index: IndexHandle<AnyIndexRow, readonly unknown[]>, bounds: object) => Promise<T>,
): Promise<T> {
  const bounds = boundsOf(options)
  return withAppOf(context, options, ['entity', type], async (app, { db, stored }) => {
    const fields = stored.collections?.find((each) => each.name === name)?.key
    const on = fields
      ? ['$id', ...fields]
      : (await readIndexStatuses(db, stored)).find((each) => each.name === name)?.on
    if (on !== undefined) await expectComparableBounds(app, { type, name, on }, bounds)
    return action(app.index(type, name), bounds)
  })
}

function boundsOf(options: BoundOptions): object {
  const given = BOUNDS.filter((name) => options[name] !== undefined)
  return Object.fromEntries(given.map((name) => [name, parseBound(`--${name}`, options[name])]))
}

function parseBound(option: string, text: string | undefined): unknown {
  if (!text?.trimStart().startsWith('[')) throw invalidArgument(option, text, `a JSON array, such as '["acme"]'`)
  return parseValue(option, text)
}
