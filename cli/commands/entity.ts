import { Command, Option } from 'commander'
import { valueToJson } from '../../src/client/data/value-json.js'
import type { Holdfast } from '../../src/client/index.js'
import { causeOf, effectsOf, jsonOf, timeOf } from '../../src/app/console/commit-text.js'
import { type Commit, type EntityKey, shardNumber, entityName } from '../../src/app/entity/rows.js'
import { decode } from '../../src/app/entity/values.js'
import { readTail, rowsOldestFirst } from '../../src/app/host/log.js'
import { type AppCommandOptions, appOption, type EntityName, entityArgument, storedKind, withApp } from '../admin/apps.js'
import { deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { EXIT_NOT_FOUND } from '../output/failure.js'
import { printable } from '../output/tables.js'
import { type Terminal, writeJson, writeLine } from '../output/terminal.js'

interface EntityOptions extends AppCommandOptions {
  readonly log?: true
  readonly at?: number
  readonly unpark?: true
}

export function entityCommand(context: Context): Command {
  return new Command('entity')
    .description('show the state or the log of an entity')
    .addArgument(entityArgument())
    .option('--log', 'print its commits, oldest first')
    .addOption(
      new Option('--at <n>', 'the state after this commit, or the log up to it').argParser(
        integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
      ),
    )
    .addOption(new Option('--unpark', 'let it take calls again').conflicts(['log', 'at']))
    .addOption(appOption())
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
The state is computed by a host, as that takes the entity's code. The log needs no host.

Examples:
  holdfast entity table/t-17
  holdfast entity table/t-17 --log
  holdfast entity table/t-17 --at 4000`,
    )
    .action(({ kind, id }: EntityName, options: EntityOptions) =>
      withCluster(context, options, async (db) => {
        const { terminal } = context
        const { app, shards } = await storedKind(db, options, kind)
        const entity: EntityKey = { shard: [app, kind, shardNumber(id, shards)], id }
        const { tail, suspension } = await readTail(db, entity)
        if (tail === null && suspension === null) {
          context.exitCode = EXIT_NOT_FOUND
          return terminal.note(`${entityName(entity)} was never called\n`)
        }
        if (suspension !== null && !options.unpark) terminal.note(`it is parked: ${printable(suspension.reason)}\n`)
        if (options.log) return writeLog(terminal, db, entity, options)
        await withApp(db, { app, deadlineMs: options.deadline }, async (opened) => {
          if (!options.unpark) return writeJson(terminal, valueToJson(await opened.entity(kind, id).stateAt(options.at)))
          await opened.resumeEntity(kind, id)
          if (options.json) await writeJson(terminal, { wasParked: suspension !== null })
          else await writeLine(terminal, suspension === null ? 'it was not parked' : 'unparked')
        })
      }),
    )
}

async function writeLog(terminal: Terminal, db: Holdfast, entity: EntityKey, { at, json }: EntityOptions) {
  for await (const { rowType, revision, bytes } of rowsOldestFirst(db, entity, at === undefined ? {} : { upTo: at })) {
    if (rowType !== 'commit') continue
    const commit = decode<Commit>(bytes)
    const lines = json
      ? [jsonOf({ n: revision, ...commit })]
      : [`${revision} ${timeOf(commit.timeMs)} ${causeOf(commit)}`, ...effectsOf(commit)]
    await writeLine(terminal, lines.map(printable).join('\n    '))
  }
}
