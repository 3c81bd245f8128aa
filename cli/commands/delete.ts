import type { Command } from 'commander'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, integer, rawOption } from '../input/arguments.js'
import { parseKey } from '../input/keys.js'
import { EXIT_NOT_FOUND } from '../output/failure.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function deleteCommand(context: Context): Command {
  return clusterCommand('delete', {
    summary: 'delete a key',
    details: `
Exits with 1 if the key does not exist, or if it has a different version.`,
    examples: ['holdfast delete greeting', `holdfast delete '["user",7]' --json`],
  })
    .argument('<key>', 'the key')
    .option('--if-version <n>', 'only if the key has this version', integer({ min: 0 }))
    .addOption(rawOption())
    .action(async (text: string, options: ClusterOptions & { raw?: true; ifVersion?: number }) => {
      const key = parseKey(text, options)
      const condition = options.ifVersion === undefined ? {} : { ifVersion: options.ifVersion }
      const result = await withCluster(context, options, (db) => db.delete(key, condition))
      if (!result.deleted) context.exitCode = EXIT_NOT_FOUND
      if (options.json) await writeJson(context.terminal, result)
      else if (result.deleted) await writeLine(context.terminal, 'deleted')
      else context.terminal.note(`not found: ${text}\n`)
    })
}
