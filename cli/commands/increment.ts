import type { Command } from 'commander'
import { formatDuration } from '../../src/common/base/duration.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { expectWritable } from '../data/write-guard.js'
import { type ClusterOptions, duration, integer, rawOption } from '../input/arguments.js'
import { parseKey } from '../input/keys.js'
import { writeResult } from '../output/terminal.js'

export function incrementCommand(context: Context): Command {
  return clusterCommand('increment', {
    details: 'Prints the new value. Each increment is applied exactly once, even with concurrent clients.',
    examples: [
      'holdfast increment visits',
      `holdfast increment '["stock","apples"]' -3`,
      'holdfast increment requests/ada --ttl 1m',
    ],
  })
    .argument('<key>', 'the key; a missing key counts as 0')
    .argument('[by]', 'the amount to add, which may be negative', integer({ min: Number.MIN_SAFE_INTEGER }), 1)
    .option('--ttl <duration>', 'if the key is new, delete it after this time', duration())
    .addOption(rawOption())
    .action(async (text: string, by: number, options: ClusterOptions & { raw?: true; ttl?: number }) => {
      const expiry = options.ttl === undefined ? {} : { ttl: formatDuration(options.ttl) }
      const key = parseKey(text, options)
      const value = await withCluster(context, options, async (db) => {
        await expectWritable(db, key)
        return db.increment(key, by, expiry)
      })
      await writeResult(context.terminal, options, { value }, String(value))
    })
}
