import { Command, Option } from 'commander'
import type { Holdfast } from '../../src/client/index.js'
import { type ClusterOptions, deadlineOption, endpointOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { OutputFile } from '../output/output-file.js'
import { formatRow } from '../data/rows.js'

const EXPORT_DEADLINE_MS = 30_000
/** Output is written in parts of about this size. */
const FLUSH_CHARACTERS = 64 * 1024

interface ExportOptions extends ClusterOptions {
  readonly output?: string
  readonly keyType: 'raw' | 'tuple' | 'all'
}

export function exportCommand(context: Context): Command {
  return new Command('export')
    .description('write all keys and values as JSON Lines, in key order')
    .addOption(
      new Option(
        '-o, --output <file>',
        'write to this file instead of standard output; it appears once it is complete',
      ),
    )
    .addOption(
      new Option('--key-type <name>', 'string keys (raw), tuple keys, or all')
        .choices(['raw', 'tuple', 'all'])
        .default('all'),
    )
    .addOption(endpointOption())
    .addOption(deadlineOption(EXPORT_DEADLINE_MS))
    .addHelpText(
      'after',
      `
Each line is {"key":…,"value":…,"codec":…}. Tuples are arrays, bytes are {"$bytes":"base64"}, large
integers are {"$bigint":"…"}. If the value could not be restored exactly from JSON, the line has
"bytes" in base64 instead of "value": so an import restores every byte. Each range is read at one
moment, but different ranges are read at different moments.

Examples:
  holdfast export > all.jsonl
  holdfast export --key-type tuple -o users.jsonl`,
    )
    .action(async (options: ExportOptions) => {
      const started = performance.now()
      const rows = await withCluster(context, options, (db) => {
        const write = (sink: Sink) => writeRows(db, options.keyType, sink)
        return options.output === undefined ? write(context.terminal) : OutputFile.writeAtomically(options.output, write)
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
