import { Command } from 'commander'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { RESERVED_NAMES } from '../../src/app/entity/definition.js'
import {
  type AppCommandOptions,
  appOption,
  type EntityName,
  entityArgument,
  parseValue,
  storedKind,
  withApp,
} from '../admin/apps.js'
import { deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson } from '../output/terminal.js'

interface CallOptions extends AppCommandOptions {
  readonly as?: string
  readonly view?: true
}

export function callCommand(context: Context): Command {
  return new Command('call')
    .description('call a command of an entity, or look at a view')
    .addArgument(entityArgument())
    .argument('<name>', 'the command, or with --view the view')
    .argument('[arguments...]', 'each as JSON')
    .option('--as <caller>', 'who calls')
    .option('--view', 'look at a view')
    .addOption(appOption())
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Prints the reply as JSON, if there is one. Exits with 5 if the entity refuses.

Examples:
  holdfast call table/t-17 bet 50 --as ann
  holdfast call table/t-17 --view seat '"ann"'`,
    )
    .action(async ({ kind, id }: EntityName, name: string, texts: string[], options: CallOptions) => {
      const args = texts.map((text, at) => parseValue(`argument ${at + 1}`, text))
      if (!options.view && RESERVED_NAMES.includes(name)) throw invalidArgument('the name', name, `a command of ${kind}`)
      const reply = await withCluster(context, options, async (db) => {
        const { app } = await storedKind(db, options, kind, 'entity')
        return withApp(db, { app, deadlineMs: options.deadline }, (opened) => {
          const anybody = opened.entity(kind, id)
          const handle = options.as === undefined ? anybody : anybody.as(options.as)
          return options.view ? handle.query(name, ...args) : handle[name]!(...args)
        })
      })
      if (reply !== undefined || options.json) await writeJson(context.terminal, valueToJson(reply ?? null))
    })
}
