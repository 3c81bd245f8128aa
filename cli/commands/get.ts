import { type Command, Option } from 'commander'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import {
  type ClusterOptions,
  consistencyOption,
  maxStalenessOption,
  type ReadCommandOptions,
  rawOption,
  readOptionsOf,
} from '../input/arguments.js'
import { parseKey } from '../input/keys.js'
import { entryToJson, showValue } from '../input/values.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { OutputFile } from '../output/output-file.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface GetOptions extends ClusterOptions, ReadCommandOptions {
  readonly raw?: true
  readonly output?: string
}

export function getCommand(context: Context): Command {
  return clusterCommand('get', {
    details: `
Exits with 1 if the key does not exist.

Consistency levels:
  linearizable  sees every write that was acknowledged before the read
  leaderLease   the same, unless a clock runs 20% fast or slow; saves a round trip between nodes
  follower      reads from any replica, and sees everything that this client has seen
  stale         reads from any replica, whose data is at most --max-staleness old`,
    examples: [
      'holdfast get greeting',
      'holdfast get greeting --consistency stale --max-staleness 1s',
      `holdfast get '["user",7]' --json`,
      'holdfast get notes --output - | gunzip',
    ],
  })
    .argument('<key>', 'the key')
    .addOption(consistencyOption('see below'))
    .addOption(maxStalenessOption())
    .addOption(rawOption())
    .addOption(
      new Option(
        '-o, --output <file>',
        'write exactly the stored bytes to a file, or with - to standard output',
      ).conflicts('json'),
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
