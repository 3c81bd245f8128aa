import { isDeepStrictEqual } from 'node:util'
import type { Command } from 'commander'
import type { Holdfast } from '../../src/client/index.js'
import { deployKeys } from '../../src/common/base/app-keys.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { formatRow } from '../data/rows.js'
import { type ClusterOptions, keyTypeOption } from '../input/arguments.js'
import { OutputFile } from '../output/output-file.js'

const EXPORT_TIMEOUT_MS = 30_000
/** Output is written in parts of about this size. */
const FLUSH_CHARACTERS = 64 * 1024
const [RUNNERS_KEY_GROUP] = deployKeys.runner()

interface ExportOptions extends ClusterOptions {
  readonly output?: string
  readonly keyType: 'raw' | 'tuple' | 'all'
}

export function exportCommand(context: Context): Command {
  return clusterCommand('export', {
    summary: 'write all keys and values as JSON Lines, in key order',
    details: `
Each line is {"key":…,"value":…,"codec":…}. Tuples are arrays, bytes are {"$bytes":"base64"}, and large
integers are {"$bigint":"…"}. If JSON cannot represent a value exactly, the line has "bytes" in
base64 instead of "value", so an import restores every byte. The internal rows of apps are included.
A key with a TTL has "expiresAt", in milliseconds since the Unix epoch, which an import keeps.

Different ranges are read at different times. For a consistent snapshot of the whole cluster, use
"holdfast backup create".`,
    examples: ['holdfast export > all.jsonl', 'holdfast export --key-type tuple -o users.jsonl'],
    json: false,
    timeoutMs: EXPORT_TIMEOUT_MS,
  })
    .option('-o, --output <file>', 'write to this file, which appears only once it is complete')
    .addOption(keyTypeOption().default('all'))
    .action(async (options: ExportOptions) => {
      const started = performance.now()
      const rows = await withCluster(context, options, (db) => {
        const write = (sink: Sink) => writeRows(db, options.keyType, sink)
        return options.output === undefined
          ? write(context.terminal)
          : OutputFile.writeAtomically(options.output, write)
      })
      const seconds = (performance.now() - started) / 1000
      context.terminal.note(`${rows} rows in ${seconds.toFixed(1)} s\n`)
    })
}

interface Sink {
  write(text: string): Promise<void>
}

async function writeRows(db: Holdfast, keyType: ExportOptions['keyType'], sink: Sink): Promise<number> {
  let rows = 0
  let buffer = ''
  for await (const entry of db.scan<Uint8Array>({ includeInternal: true, keyType, raw: true })) {
    // An import of these rows would register runners that the other cluster does not have.
    if (Array.isArray(entry.key) && isDeepStrictEqual(entry.key[0], RUNNERS_KEY_GROUP)) continue
    buffer += `${formatRow(entry)}\n`
    rows += 1
    if (buffer.length >= FLUSH_CHARACTERS) {
      await sink.write(buffer)
      buffer = ''
    }
  }
  if (buffer !== '') await sink.write(buffer)
  return rows
}
