import { Argument, Command, Option } from 'commander'
import {
  type ClusterOptions,
  consistencyOption,
  deadlineOption,
  endpointOption,
  jsonOption,
  maxStaleOption,
  type ReadCommandOptions,
  rawOption,
  readOptionsOf,
} from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { EXIT_NOT_FOUND } from '../output/failure.js'
import { parseKey } from '../input/keys.js'
import { OutputFile } from '../output/output-file.js'
import { writeJson, writeLine } from '../output/terminal.js'
import { entryToJson, showValue } from '../input/values.js'

interface GetOptions extends ClusterOptions, ReadCommandOptions {
  readonly raw?: true
  readonly output?: string
}

export function getCommand(context: Context): Command {
  return new Command('get')
    .description('read the value of a key')
    .addArgument(new Argument('<key>', 'the key'))
    .addOption(consistencyOption('see below'))
    .addOption(maxStaleOption())
    .addOption(rawOption())
    .addOption(
      new Option(
        '-o, --output <file>',
        'write the stored bytes, and nothing else, to a file; - for standard output',
      ).conflicts('json'),
    )
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Consistency:
  linearizable  sees every write acknowledged before the read
  leaderLease   the same, as long as no clock runs a fifth too fast or too slow; saves a round trip between nodes
  follower      any replica answers; sees everything that this client has seen
  stale         any replica answers, with data at most --max-stale-ms old

Examples:
  holdfast get greeting
  holdfast get greeting --consistency stale --max-stale-ms 1000
  holdfast get '["user",7]' --json
  holdfast get notes --output - | gunzip`,
    )
    .action(async (text: string, options: GetOptions) => {
      const key = parseKey(text, options)
      const read = { ...readOptionsOf(options), raw: true }
      const entry = await withCluster(context, options, (db) => db.getEntry<Uint8Array>(key, read))
      if (entry === undefined) {
        context.exitCode = EXIT_NOT_FOUND
        if (options.json) await writeJson(context.terminal, null)
        else context.terminal.note(`not found: ${text}\n`)
      } else if (options.output === '-') {
        await context.terminal.write(entry.value)
      } else if (options.output !== undefined) {
        await OutputFile.writeAtomically(options.output, (file) => file.write(entry.value))
      } else if (options.json) {
        await writeLine(context.terminal, entryToJson(entry))
      } else {
        await writeLine(context.terminal, showValue(entry))
      }
    })
}
