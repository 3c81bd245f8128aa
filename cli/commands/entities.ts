import { Command, Option } from 'commander'
import { entityIds } from '../../src/app/host/inspect/lists.js'
import { type AppCommandOptions, appOption, storedKind, storedKinds } from '../admin/apps.js'
import { deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { printable } from '../output/tables.js'
import { writeLine } from '../output/terminal.js'

interface EntitiesOptions extends AppCommandOptions {
  readonly parked?: true
  readonly limit: number
}

export function entitiesCommand(context: Context): Command {
  return new Command('entities')
    .description('list entities')
    .argument('[kind]', 'only those of this kind')
    .option('--parked', 'only those that take no calls because their code failed')
    .addOption(
      new Option('--limit <count>', 'print at most this many; 0: all')
        .argParser(integer({ min: 0, max: Number.MAX_SAFE_INTEGER }))
        .default(100),
    )
    .addOption(appOption('only those of this app'))
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Prints one line per entity, in no particular order. No host has to run.

Examples:
  holdfast entities table
  holdfast entities --parked --limit 0`,
    )
    .action((only: string | undefined, options: EntitiesOptions) =>
      withCluster(context, options, async (db) => {
        const { terminal } = context
        const type = options.parked ? undefined : 'entity'
        let left = options.limit || Number.POSITIVE_INFINITY
        for (const stored of only === undefined
          ? await storedKinds(db, options, type)
          : [await storedKind(db, options, only, type)]) {
          const { app, type } = stored
          for await (const id of entityIds(db, stored, options.parked ? 'suspended' : 'all')) {
            if (left-- === 0) return terminal.note(`there are more than ${options.limit}; --limit 0 prints all\n`)
            await writeLine(terminal, options.json ? JSON.stringify({ app, kind: type, id }) : printable(`${type}/${id}`))
          }
        }
      }),
    )
}
