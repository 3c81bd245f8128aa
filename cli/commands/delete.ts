import { type Command, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { expectDeletable, expectDeletableSpan } from '../data/write-guard.js'
import { type ClusterOptions, integer, keyTypeOption, rawOption } from '../input/arguments.js'
import { parseKey, parseSpan, type SpanCommandOptions } from '../input/keys.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface DeleteCommandOptions extends ClusterOptions, SpanCommandOptions {
  readonly ifVersion?: number
}

const SPAN_OPTIONS = ['prefix', 'start', 'end', 'keyType'] as const

export function deleteCommand(context: Context): Command {
  return clusterCommand('delete', {
    details: `
With a key, exits with 1 if it does not exist, or if it has a different version.

With --prefix, or --start and --end, deletes the keys that "holdfast scan" lists for these options.
That is not atomic, and can be repeated after a failure. To leave out a bound, add --key-type.`,
    examples: ['holdfast delete greeting', `holdfast delete '["user",7]' --json`, 'holdfast delete --prefix session/'],
  })
    .argument('[key]', 'the key')
    .addOption(
      new Option('--if-version <n>', 'only if the key has this version')
        .argParser(integer({ min: 0 }))
        .conflicts([...SPAN_OPTIONS]),
    )
    .addOption(new Option('--prefix <key>', 'all keys with this prefix').conflicts(['start', 'end']))
    .option('--start <key>', 'lower bound (inclusive)')
    .option('--end <key>', 'upper bound (exclusive)')
    .addOption(keyTypeOption())
    .addOption(rawOption())
    .action((text: string | undefined, options: DeleteCommandOptions) => {
      const hasSpan = SPAN_OPTIONS.some((name) => options[name] !== undefined)
      if (hasSpan === (text !== undefined)) {
        throw new HoldfastError('INVALID_ARGUMENT', 'expected either a key, or --prefix, or --start and --end')
      }
      return text === undefined ? deleteSpan(context, options) : deleteKey(context, text, options)
    })
}

async function deleteKey(context: Context, text: string, options: DeleteCommandOptions): Promise<void> {
  const key = parseKey(text, options)
  const condition = options.ifVersion === undefined ? {} : { ifVersion: options.ifVersion }
  const result = await withCluster(context, options, async (db) => {
    await expectDeletable(db, key)
    return db.delete(key, condition)
  })
  if (!result.deleted) context.exitCode = EXIT_NOT_FOUND
  if (options.json) await writeJson(context.terminal, result)
  else if (result.deleted) await writeLine(context.terminal, 'deleted')
  else context.terminal.note(`not found: ${text}\n`)
}

async function deleteSpan(context: Context, options: DeleteCommandOptions): Promise<void> {
  const span = parseSpan(options)
  const { deleted } = await withCluster(context, options, async (db) => {
    await expectDeletableSpan(db, span)
    return db.deleteRange(span)
  })
  if (options.json) await writeJson(context.terminal, { deleted })
  else await writeLine(context.terminal, `deleted ${deleted} ${deleted === 1 ? 'key' : 'keys'}`)
}
