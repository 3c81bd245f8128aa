import { type Command, Option } from 'commander'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import {
  type ClusterOptions,
  consistencyOption,
  includeInternalOption,
  keyTypeOption,
  maxStalenessOption,
  type ReadCommandOptions,
  rawOption,
  readOptionsOf,
} from '../input/arguments.js'
import { parseSpan, type SpanCommandOptions } from '../input/keys.js'
import { writeResult } from '../output/terminal.js'

interface CountCommandOptions extends ClusterOptions, ReadCommandOptions, SpanCommandOptions {
  readonly includeInternal?: true
}

export function countCommand(context: Context): Command {
  return clusterCommand('count', {
    details: 'Counts the keys that "holdfast scan" would list for these options without a limit.',
    examples: ['holdfast count', 'holdfast count --prefix login/'],
  })
    .addOption(new Option('--prefix <key>', 'only keys with this prefix').conflicts(['start', 'end']))
    .option('--start <key>', 'lower bound (inclusive)')
    .option('--end <key>', 'upper bound (exclusive)')
    .addOption(keyTypeOption())
    .addOption(includeInternalOption())
    .addOption(consistencyOption())
    .addOption(maxStalenessOption())
    .addOption(rawOption())
    .action(async (options: CountCommandOptions) => {
      const request = { ...parseSpan(options), includeInternal: options.includeInternal, ...readOptionsOf(options) }
      const count = await withCluster(context, options, (db) => db.count(request))
      await writeResult(context.terminal, options, { count }, String(count))
    })
}
