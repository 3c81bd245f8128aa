import { Command } from 'commander'
import { Refused } from '../../src/app/index.js'
import { wrongArgument } from '../../src/base/arguments.js'
import { errorCatalogue } from '../../src/base/errors.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { RESERVED_NAMES } from '../../src/entity/definition.js'
import { decode } from '../../src/entity/values.js'
import { type AppCommandOptions, appOption, type EntityName, entityArgument, storedKind, withApp } from '../apps.js'
import { deadlineOption, endpointOption, jsonOption } from '../arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson } from '../terminal.js'
import { bytesOfArgument } from '../values.js'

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
      const args = texts.map(parseArgument)
      if (!options.view && RESERVED_NAMES.includes(name)) throw wrongArgument('the name', name, `a command of ${kind}`)
      try {
        const reply = await withCluster(context, options, async (db) => {
          const { app } = await storedKind(db, options, kind)
          return withApp(db, { app, deadlineMs: options.deadline }, (opened) => {
            const anybody = opened.entity(kind, id)
            const handle = options.as === undefined ? anybody : anybody.as(options.as)
            return options.view ? handle.look(name, ...args) : handle[name]!(...args)
          })
        })
        if (reply !== undefined || options.json) await writeJson(context.terminal, valueToJson(reply ?? null))
      } catch (error) {
        if (!(error instanceof Refused)) throw error
        reportRefusal(context, error, options)
      }
    })
}

function parseArgument(text: string, at: number): unknown {
  try {
    JSON.parse(text)
  } catch {
    throw wrongArgument(`argument ${at + 1}`, text, `JSON; a string is written as in '"ann"'`)
  }
  return decode(bytesOfArgument(text, 'msgpack'))
}

function reportRefusal(context: Context, refusal: Refused, { json }: CallOptions): void {
  const { code } = refusal
  const details = refusal.details === undefined ? undefined : valueToJson(refusal.details)
  const text = json
    ? JSON.stringify({ refused: { code, details } })
    : `refused: ${code} ${JSON.stringify(details) ?? ''}`
  context.terminal.note(`${text.trimEnd()}\n`)
  context.exitCode = errorCatalogue.NOT_PERMITTED.exit
}
