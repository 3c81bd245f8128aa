import { Command, Option } from 'commander'
import { keyToJson } from '../../src/client/data/key-json.js'
import type { Change } from '../../src/client/index.js'
import { type ClusterOptions, deadlineOption, endpointOption, integer, rawOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { parseKey, showKey } from '../input/keys.js'
import { oneLine } from '../output/tables.js'
import { writeLine } from '../output/terminal.js'
import { entryToJson, showValue } from '../input/values.js'

interface WatchOptions extends ClusterOptions {
  readonly snapshot?: true
  readonly from?: string
  readonly limit?: number
  readonly raw?: true
}

export function watchCommand(context: Context): Command {
  return new Command('watch')
    .description('print the changes of keys as they happen')
    .argument('[prefix]', 'only keys with this prefix (default: all string and tuple keys)')
    .addOption(new Option('--snapshot', 'print the present entries first').conflicts('from'))
    .addOption(new Option('--from <token>', 'continue behind a token that --json has printed'))
    .addOption(
      new Option('--limit <n>', 'end after this many changes (a batch of writes is printed whole)').argParser(
        integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
      ),
    )
    .addOption(rawOption())
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(new Option('--json', 'print one JSON object per change, and lines with a token between them'))
    .addHelpText(
      'after',
      `
Each line has the version, put or del, the key, and the value. The command runs until Ctrl-C, also
while nodes fail; --deadline applies only to connecting. A token is valid for about ten minutes.

Examples:
  holdfast watch user/
  holdfast watch '["user",42]' --snapshot
  holdfast watch jobs/ --limit 1
  holdfast watch user/ --json --from "$TOKEN"`,
    )
    .action((prefix: string | undefined, options: WatchOptions) => watch(context, prefix, options))
}

async function watch(context: Context, prefix: string | undefined, options: WatchOptions): Promise<void> {
  const { terminal } = context
  const span = prefix === undefined ? ({ keyType: 'all' } as const) : { prefix: parseKey(prefix, options) }
  const from = options.snapshot ? { snapshot: options.snapshot } : (options.from ?? 'now')
  const batch = options.limit === undefined ? {} : { maxSize: 1 }
  let left = options.limit ?? Number.POSITIVE_INFINITY
  let isAnnounced = !terminal.stderrIsTty
  await withCluster(context, options, async (db) => {
    for await (const { changes, cursor, snapshot } of db.watch<Uint8Array>({ ...span, from, batch, raw: true })) {
      if (!snapshot && !isAnnounced) terminal.note('waiting for changes; Ctrl-C ends it\n')
      isAnnounced ||= !snapshot
      for (const change of changes) await writeLine(terminal, options.json ? jsonOf(change) : lineOf(change))
      if (options.json) await writeLine(terminal, JSON.stringify({ token: cursor }))
      left -= changes.length
      if (left <= 0) return
    }
  })
}

function jsonOf(change: Change<Uint8Array>): string {
  return change.deleted ? JSON.stringify({ ...change, key: keyToJson(change.key) }) : entryToJson(change)
}

function lineOf(change: Change<Uint8Array>): string {
  const key = oneLine(showKey(keyToJson(change.key)))
  return `${change.version}  ${change.deleted ? `del  ${key}` : `put  ${key}  ${oneLine(showValue(change))}`}`
}
