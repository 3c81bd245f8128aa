import type { Command } from 'commander'
import { formatDuration } from '../../src/common/base/duration.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { expectDeletable } from '../data/write-guard.js'
import { type ClusterOptions, duration, integer, rawOption } from '../input/arguments.js'
import { parseKey } from '../input/keys.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface ExpireCommandOptions extends ClusterOptions {
  readonly never?: true
  readonly ifVersion?: number
  readonly raw?: true
}

export function expireCommand(context: Context): Command {
  return clusterCommand('expire', {
    details:
      'The key keeps its value, and gets a new version. Exits with 1 if it does not exist, or has a different version.',
    examples: ['holdfast expire login/f3a9 30m', 'holdfast expire login/f3a9 --never'],
  })
    .argument('<key>', 'the key')
    .argument('[ttl]', 'delete the key after this time from now', duration())
    .option('--never', 'remove the TTL')
    .option('--if-version <n>', 'only if the key has this version', integer({ min: 0 }))
    .addOption(rawOption())
    .action(async (text: string, ttl: number | undefined, options: ExpireCommandOptions) => {
      if ((ttl === undefined) === (options.never === undefined))
        throw new HoldfastError('INVALID_ARGUMENT', 'expected either a TTL, such as 30m, or --never')
      const key = parseKey(text, options)
      const condition = options.ifVersion === undefined ? {} : { ifVersion: options.ifVersion }
      const result = await withCluster(context, options, async (db) => {
        await expectDeletable(db, key)
        return db.expire(key, ttl === undefined ? null : formatDuration(ttl), condition)
      })
      if (!result.updated) context.exitCode = EXIT_NOT_FOUND
      if (options.json) await writeJson(context.terminal, result)
      else if (result.updated) await writeLine(context.terminal, 'updated')
      else context.terminal.note(`not found: ${text}\n`)
    })
}
