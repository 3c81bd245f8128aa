import type { Command } from 'commander'
import { TABLE_KEY_TAG } from '../../src/client/data/table-keys.js'
import type { Holdfast } from '../../src/client/index.js'
import { appKeys } from '../../src/common/base/app-keys.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { kindOf } from '../data/row-kinds.js'
import { formatRow, type StoredRow } from '../data/rows.js'
import { type ClusterOptions, includeInternalOption, keyTypeOption } from '../input/arguments.js'
import { OutputFile } from '../output/output-file.js'

const EXPORT_TIMEOUT_MS = 30_000
/** Output is written in parts of about this size. */
const FLUSH_CHARACTERS = 64 * 1024

interface ExportOptions extends ClusterOptions {
  readonly includeInternal?: true
  readonly output?: string
  readonly keyType: 'raw' | 'tuple' | 'all'
}

export function exportCommand(context: Context): Command {
  return clusterCommand('export', {
    details: `
Each line is {"key":…,"value":…,"codec":…}. Tuples are arrays, bytes are {"$bytes":"base64"}, and large
integers are {"$bigint":"…"}. If JSON cannot represent a value exactly, the line has "bytes" in
base64 instead of "value", so an import restores every byte.
A key with a TTL has "expiresAt", in milliseconds since the Unix epoch, which an import keeps.

A table is written as its definition and then its rows, from which an import computes the indexes.
Apps are left out, because only a backup can copy them.

Different ranges are read at different times. For a consistent snapshot of the whole cluster, use
"holdfast backup create".`,
    examples: ['holdfast export > all.jsonl', 'holdfast export --key-type tuple -o users.jsonl'],
    json: false,
    timeoutMs: EXPORT_TIMEOUT_MS,
  })
    .option('-o, --output <file>', 'write to this file, which appears only once it is complete')
    .addOption(keyTypeOption().default('all'))
    .addOption(includeInternalOption())
    .action(async (options: ExportOptions) => {
      const started = performance.now()
      const rows = await withCluster(context, options, async (db) => {
        if (options.keyType !== 'raw' && !options.includeInternal && (await hasApps(db)))
          context.terminal.note('the entities and runs of apps are left out; to copy them, use `holdfast backup`\n')
        const write = (sink: Sink) => writeRows(db, options, sink)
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

async function writeRows(db: Holdfast, options: ExportOptions, sink: Sink): Promise<number> {
  let rows = 0
  let buffer = ''
  for await (const entry of rowsToExport(db, options)) {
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

/** A table's descriptor sorts after its rows, but an import needs it first. */
async function* rowsToExport(db: Holdfast, { keyType, includeInternal }: ExportOptions): AsyncGenerator<StoredRow> {
  let table: string | null = null
  for await (const entry of db.scan<Uint8Array>({ includeInternal, keyType, raw: true })) {
    const found = kindOf(entry)
    if ('table' in found && found.table !== table) {
      table = found.table
      const descriptor = await db.getEntry<Uint8Array>([TABLE_KEY_TAG, table, 'schema'], { raw: true })
      if (descriptor !== undefined) yield descriptor
    }
    if (found.kind === 'tableDescriptor' || (found.kind === 'tableDerived' && !includeInternal)) continue
    yield entry
  }
}

async function hasApps(db: Holdfast): Promise<boolean> {
  for await (const _ of db.scan({ prefix: appKeys.apps(), limit: 1, keysOnly: true })) return true
  return false
}
