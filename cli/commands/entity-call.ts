import { type Command, Option } from 'commander'
import type { App } from '../../src/app/index.js'
import { isReservedName } from '../../src/app/model/entity/definition.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { appOption, type EntityName, entityArgument, parseEntityName, parseValue, withAppOf } from '../admin/apps.js'
import type { CallOptions } from '../calls/call-many.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { writeJson } from '../output/terminal.js'

const JOB_FLAGS = ['job', 'id', 'args', 'report'] as const

export function callCommand(context: Context): Command {
  return clusterCommand('call', {
    summary: 'call a command of an entity, or of many',
    details: `
Prints the reply, if there is one, as JSON. Exits with 5 if the entity rejects the call.

--from makes a call for each row of a file, in JSON Lines or in CSV with a header. The field "id"
names the entity, and the other fields form an object, which follows the arguments given here. The
cells of CSV are always strings. --all calls each entity that has existed since the job began.

Both print the calls that did not succeed, and then the counts. They exit with 5 if a call has failed
or was refused, and with 4 if an outcome is unknown. For 23 hours, the same command line resumes the
job without repeating a call. docs/guides/bulk-calls.md has the rules.`,
    examples: [
      'holdfast entity call table/t-17 bet 50 --as ann',
      'holdfast entity call customer open --from customers.csv --job load-1 --report failed.csv',
      `holdfast entity call customer closeMonth '"2027-01"' --all --job close-2027-01`,
    ],
  })
    .argument('<type/id>', 'the entity, or with --from or --all only its type')
    .argument('<command>', 'the name of the command')
    .argument('[arguments...]', 'its arguments, each as JSON')
    .option('--as <caller>', 'the caller that the command sees')
    .option('--from <file>', 'make a call for each row of this file, or of standard input with -')
    .addOption(new Option('--all', 'call every entity of the type').conflicts(['from', 'id', 'args']))
    .option('--job <name>', 'required with --from and --all: the name by which the job is resumed')
    .option('--id <field>', 'with --from: the field that names the entity (default: id)')
    .option('--args <field,…>', "with --from: pass only these fields, as one argument each, or none with ''", (text) =>
      text.split(',').filter((field) => field !== ''),
    )
    .option('--report <file>', 'with --from or --all: write the calls that did not succeed to this CSV file')
    .addOption(appOption())
    .action(async (target: string, command: string, texts: string[], options: CallOptions) => {
      const args = parseArguments(texts)
      if (isReservedName(command)) throw invalidArgument('the name', command, `a command of ${target.split('/')[0]}`)
      if (options.from === undefined && !options.all)
        return invoke(context, singleEntityOf(target, options), options, (handle) => handle[command]!(...args))
      if (target.includes('/')) throw invalidArgument('the type', target, 'no id, because of --from or --all')
      // Only this form of the command needs the readers of files, which take time to load.
      const { callMany } = await import('../calls/call-many.js')
      await callMany(context, { type: target, command, args }, options)
    })
}

export function queryCommand(context: Context): Command {
  return clusterCommand('query', {
    summary: 'query a view of an entity',
    examples: ['holdfast entity query table/t-17 seat --as ann'],
  })
    .addArgument(entityArgument())
    .argument('<view>', 'the name of the view')
    .argument('[arguments...]', 'its arguments, each as JSON')
    .option('--as <caller>', 'the caller that a perCaller view sees')
    .addOption(appOption())
    .action((name: EntityName, view: string, texts: string[], options: CallOptions) => {
      const args = parseArguments(texts)
      return invoke(context, name, options, (handle) => handle.query(view, ...args))
    })
}

function parseArguments(texts: readonly string[]): unknown[] {
  return texts.map((text, index) => parseValue(`argument ${index + 1}`, text))
}

function singleEntityOf(target: string, options: CallOptions): EntityName {
  const flag = JOB_FLAGS.find((name) => options[name] !== undefined)
  if (flag !== undefined) throw new HoldfastError('INVALID_ARGUMENT', `--${flag} needs --from or --all`)
  const name = parseEntityName(target)
  if (name === null) throw invalidArgument('the entity', target, 'TYPE/ID, or a type with --from or --all')
  return name
}

const handleOf = (app: App, { type, id }: EntityName) => app.entity(type, id)

/** Sends one request to an entity, and prints its reply. */
async function invoke(
  context: Context,
  name: EntityName,
  options: CallOptions,
  send: (handle: ReturnType<typeof handleOf>) => Promise<unknown>,
): Promise<void> {
  const reply = await withAppOf(context, options, ['entity', name.type], (app) => {
    const anonymous = handleOf(app, name)
    return send(options.as === undefined ? anonymous : anonymous.as(options.as))
  })
  if (reply !== undefined || options.json) await writeJson(context.terminal, valueToJson(reply ?? null))
}
