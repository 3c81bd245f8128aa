import { type Command, Option } from 'commander'
import type { EntityDefinition } from '../../src/app/model/entity/definition.js'
import { TABLE_KEY_TAG } from '../../src/client/data/table-keys.js'
import type { Holdfast } from '../../src/client/index.js'
import { appKeys } from '../../src/common/base/app-keys.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { RANGE_BY_RANGE } from '../../src/common/base/range-by-range.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { kindOf } from '../data/row-kinds.js'
import { formatRow, type StoredRow } from '../data/rows.js'
import { type ClusterOptions, commaList, includeInternalOption, keyTypeOption } from '../input/arguments.js'
import { LineWriter, type Sink } from '../output/line-writer.js'
import { OutputFile } from '../output/output-file.js'

const EXPORT_TIMEOUT_MS = 30_000

interface ExportOptions extends ClusterOptions {
  readonly app?: string
  readonly tables?: readonly string[]
  readonly types?: readonly string[]
  readonly events: boolean
  readonly migrate?: readonly string[]
  readonly includeInternal?: true
  readonly output?: string
  readonly keyType: 'raw' | 'tuple' | 'all'
}

export function exportCommand(context: Context): Command {
  return clusterCommand('export', {
    details: `
With --app, it writes a folder for other tools to read, with the app's states, retained events and
runs, and the rows of tables, all as of one moment. It needs neither a host nor the app's code.
docs/guides/export.md describes the files. They cannot be imported.

States are written as they are stored, with a warning if some have an earlier version. --migrate
imports the app's code, and applies its migrations to what is written. The cluster is not changed.

Without --app, it writes all keys in order, for "holdfast import".
Each line is {"key":…,"value":…,"codec":…}. Tuples are arrays, bytes are {"$bytes":"base64"}, and large
integers are {"$bigint":"…"}. If JSON cannot represent a value exactly, the line has "bytes" in
base64 instead of "value", so an import restores every byte.
A key with a TTL has "expiresAt", in milliseconds since the Unix epoch, which an import keeps.

A table is written as its definition and then its rows, from which an import computes the indexes.
Apps are left out, because only a backup can copy them.

Different ranges are read at different times. For a consistent snapshot of the whole cluster, use
"holdfast backup create".`,
    examples: [
      'holdfast export --app shop -o ~/shop-export',
      'holdfast export --app shop --types account --no-events --migrate app.ts -o ~/accounts',
      'holdfast export > all.jsonl',
      'holdfast export --key-type tuple -o users.jsonl',
    ],
    json: false,
    timeoutMs: EXPORT_TIMEOUT_MS,
  })
    .addOption(new Option('--app <name>', 'write the data of this app').conflicts(['keyType', 'includeInternal']))
    .option(
      '--tables <names>',
      "with --app: only these tables, separated by commas, or '' for none (default: all in the cluster)",
      nameList,
    )
    .option('--types <names>', 'with --app: only these entity types, workflows and consumers (default: all)', nameList)
    .option('--no-events', 'with --app: leave out the events of entities')
    .option('--migrate <file,…>', 'with --app: migrate the states with the entity types that these export', commaList)
    .option(
      '-o, --output <path>',
      'write to this file, or with --app to this new folder, which appears only once it is complete',
    )
    .addOption(keyTypeOption().default('all'))
    .addOption(includeInternalOption())
    .action(async (options: ExportOptions) => {
      const started = performance.now()
      const { app } = options
      const rows = await (app === undefined ? writeKeys(context, options) : writeApp(context, app, options))
      const seconds = (performance.now() - started) / 1000
      context.terminal.note(`${rows} rows in ${seconds.toFixed(1)} s\n`)
    })
}

function nameList(text: string): string[] {
  return [...new Set(text.split(',').filter((name) => name !== ''))]
}

async function writeApp(context: Context, app: string, options: ExportOptions): Promise<number> {
  const { output, tables, types, events, migrate } = options
  if (output === undefined)
    throw new HoldfastError('INVALID_ARGUMENT', '--app writes several files; name a new folder with --output')
  // Only this form of the command needs the runtime of apps, which takes time to load.
  const { exportToFolder } = await import('../export/folder.js')
  const definitions = migrate && (await importDefinitions(context, migrate))
  const selection = { app, tables, types, omitsEvents: !events, definitions }
  return withCluster(context, options, (db) => exportToFolder(db, selection, output, context.terminal))
}

async function importDefinitions(
  context: Context,
  files: readonly string[],
): Promise<ReadonlyMap<string, EntityDefinition>> {
  const { definitionsIn } = await import('../../src/app/model/entity/definition.js')
  const { importModules } = await import('../input/modules.js')
  return definitionsIn(await importModules(context, '--migrate', files))
}

async function writeKeys(context: Context, options: ExportOptions): Promise<number> {
  const { tables, types, events, migrate } = options
  const appFlags = { '--tables': tables, '--types': types, '--no-events': !events, '--migrate': migrate }
  for (const [flag, value] of Object.entries(appFlags))
    if (value) throw new HoldfastError('INVALID_ARGUMENT', `${flag} needs --app`)
  return withCluster(context, options, async (db) => {
    if (options.keyType !== 'raw' && !options.includeInternal && (await hasApps(db))) {
      const advice = 'to read them, pass --app, and to copy them, use `holdfast backup`'
      context.terminal.note(`the entities and runs of apps are left out; ${advice}\n`)
    }
    const write = (sink: Sink) => writeRows(db, options, sink)
    return options.output === undefined ? write(context.terminal) : OutputFile.writeAtomically(options.output, write)
  })
}

async function writeRows(db: Holdfast, options: ExportOptions, sink: Sink): Promise<number> {
  const writer = new LineWriter(sink)
  for await (const entry of rowsToExport(db, options)) await writer.write(formatRow(entry))
  await writer.flush()
  return writer.lines
}

/** A table's descriptor sorts after its rows, but an import needs it first. */
async function* rowsToExport(db: Holdfast, { keyType, includeInternal }: ExportOptions): AsyncGenerator<StoredRow> {
  let table: string | null = null
  for await (const entry of db.scan<Uint8Array>({ includeInternal, keyType, raw: true, ...RANGE_BY_RANGE })) {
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
