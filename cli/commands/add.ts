import { Argument, Command } from 'commander'
import { type ClusterOptions, deadlineOption, endpointOption, integer, jsonOption, rawOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { parseKey } from '../input/keys.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function addCommand(context: Context): Command {
  return new Command('add')
    .description('add a number to the integer stored under a key')
    .addArgument(new Argument('<key>', 'the key; counts as 0 if it does not exist'))
    .addArgument(
      new Argument('[by]', 'the number to add; may be negative')
        .argParser(integer({ min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }))
        .default(1),
    )
    .addOption(rawOption())
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Prints the sum. Every addition counts exactly once, however many clients add at the same time.

Examples:
  holdfast add visits
  holdfast add '["stock","apples"]' -3`,
    )
    .action(async (text: string, by: number, options: ClusterOptions & { raw?: true }) => {
      const sum = await withCluster(context, options, (db) => db.increment(parseKey(text, options), by))
      if (options.json) await writeJson(context.terminal, { sum })
      else await writeLine(context.terminal, String(sum))
    })
}
