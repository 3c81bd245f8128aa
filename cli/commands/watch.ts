import { type Command, Option } from 'commander'
import { keyToJson } from '../../src/client/data/key-json.js'
import type { Change } from '../../src/client/index.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, includeInternalOption, integer, rawOption } from '../input/arguments.js'
import { parseKey, showKey } from '../input/keys.js'
import { entryToJson, showValue } from '../input/values.js'
import { oneLine } from '../output/tables.js'
import { writeLine } from '../output/terminal.js'

interface WatchCommandOptions extends ClusterOptions {
  readonly prefix?: string
  readonly snapshot?: true
  readonly cursor?: string
  readonly includeInternal?: true
  readonly limit?: number
  readonly raw?: true
}

export function watchCommand(context: Context): Command {
  return clusterCommand('watch', {
    details: `
Each line shows the version, "put" or "delete", the key, and the value. The command runs until
Ctrl-C, even through node failures; --timeout applies only to connecting. A cursor stays valid for
about ten minutes.`,
    examples: [
      'holdfast watch --prefix user/',
      `holdfast watch --prefix '["user",42]' --snapshot`,
      'holdfast watch --prefix jobs/ --limit 1',
      'holdfast watch --prefix user/ --json --cursor "$CURSOR"',
    ],
    json: 'print one JSON object per change, and a cursor after each batch',
  })
    .option('--prefix <key>', 'only keys with this prefix (default: all string and tuple keys)')
    .addOption(new Option('--snapshot', 'print the existing entries first').conflicts('cursor'))
    .option('--cursor <cursor>', 'resume from a cursor that --json has printed')
    .option(
      '--limit <n>',
      'stop after this many changes; an atomic batch is always printed in full',
      integer({ min: 1 }),
    )
    .addOption(includeInternalOption())
    .addOption(rawOption())
    .action((options: WatchCommandOptions) => watch(context, options))
}

async function watch(context: Context, options: WatchCommandOptions): Promise<void> {
  const { prefix } = options
  const { terminal } = context
  const span = prefix === undefined ? ({ keyType: 'all' } as const) : { prefix: parseKey(prefix, options) }
  const from = options.snapshot ? { snapshot: options.snapshot } : (options.cursor ?? 'now')
  const batch = options.limit === undefined ? {} : { maxSize: 1 }
  let remaining = options.limit ?? Number.POSITIVE_INFINITY
  let isAnnounced = !terminal.stderrIsTty
  await withCluster(context, options, async (db) => {
    for await (const { changes, cursor, snapshot } of db.watch<Uint8Array>({
      ...span,
      from,
      batch,
      includeInternal: options.includeInternal,
      raw: true,
    })) {
      if (!snapshot && !isAnnounced) terminal.note('waiting for changes; press Ctrl-C to stop\n')
      isAnnounced ||= !snapshot
      for (const change of changes)
        await writeLine(terminal, options.json ? changeToJson(change) : formatChange(change))
      if (options.json) await writeLine(terminal, JSON.stringify({ cursor }))
      remaining -= changes.length
      if (remaining <= 0) return
    }
  })
}

function changeToJson(change: Change<Uint8Array>): string {
  return change.deleted ? JSON.stringify({ ...change, key: keyToJson(change.key) }) : entryToJson(change)
}

function formatChange(change: Change<Uint8Array>): string {
  const key = oneLine(showKey(keyToJson(change.key)))
  return `${change.version}  ${change.deleted ? `delete  ${key}` : `put  ${key}  ${oneLine(showValue(change))}`}`
}
