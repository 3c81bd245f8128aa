import { type Command, Option } from 'commander'
import { keyToJson } from '../../src/client/data/key-json.js'
import type { Entry, ScanOptions } from '../../src/client/index.js'
import { clusterCommand, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import {
  type ClusterOptions,
  consistencyOption,
  includeInternalOption,
  integer,
  keyTypeOption,
  maxStalenessOption,
  type ReadCommandOptions,
  rawOption,
  readOptionsOf,
} from '../input/arguments.js'
import { parseSpan, type SpanCommandOptions, showKey } from '../input/keys.js'
import { entryToJson, showValue } from '../input/values.js'
import { oneLine, table } from '../output/tables.js'
import { writeLine } from '../output/terminal.js'

const LIMIT_DEFAULT = 100
/** The scan requests one row more than the limit, to find out whether there are more. */
const LIMIT_MAX = Number.MAX_SAFE_INTEGER - 1
const TABLE_ROWS = 1_000

interface ScanCommandOptions extends ClusterOptions, ReadCommandOptions, SpanCommandOptions {
  readonly limit: number
  readonly reverse?: true
  readonly keysOnly?: true
  readonly includeInternal?: true
}

export function scanCommand(context: Context): Command {
  return clusterCommand('scan', {
    details: `
Without bounds, the scan lists all string keys and then all tuple keys. With --prefix, --start or
--end it lists only keys of the same type as the bound.

All rows are from one moment, unless --consistency is follower or stale. To copy data exactly, use
"holdfast export".`,
    examples: [
      'holdfast scan',
      'holdfast scan --prefix user/',
      'holdfast scan --start a --end m --limit 20',
      `holdfast scan --prefix '["user"]' --reverse --json`,
      'holdfast scan --key-type tuple --keys-only',
    ],
    json: JSON_LINES,
  })
    .addOption(new Option('--prefix <key>', 'only keys with this prefix').conflicts(['start', 'end']))
    .option('--start <key>', 'lower bound (inclusive)')
    .option('--end <key>', 'upper bound (exclusive)')
    .option('--limit <n>', 'maximum number of rows', integer({ min: 1, max: LIMIT_MAX }), LIMIT_DEFAULT)
    .option('--reverse', 'list in descending key order')
    .option('--keys-only', 'omit the values')
    .addOption(keyTypeOption())
    .addOption(includeInternalOption())
    .addOption(consistencyOption())
    .addOption(maxStalenessOption())
    .addOption(rawOption())
    .action(async (options: ScanCommandOptions) => {
      const request = scanOptions(options)
      await withCluster(context, options, async (db) => {
        const rows = new LimitedRows(db.scan<Uint8Array>(request), options.limit)
        if (options.json) await printLines(context, rows, options)
        else await printTable(context, rows, options)
        if (rows.hasMore) context.terminal.note(`stopped after ${rows.count} rows; use --limit to see more\n`)
        if (rows.count === 0) context.terminal.note('no keys found\n')
      })
    })
}

function scanOptions(options: ScanCommandOptions): ScanOptions {
  return {
    ...parseSpan(options),
    limit: options.limit + 1,
    raw: true,
    includeInternal: options.includeInternal,
    reverse: options.reverse === true,
    keysOnly: options.keysOnly === true,
    ...readOptionsOf(options),
  }
}

type Rows = AsyncIterable<Entry<Uint8Array>>

/** Passes on up to `limit` rows, and records how many there were and whether more followed. */
class LimitedRows implements Rows {
  readonly #rows: Rows
  readonly #limit: number
  count = 0
  hasMore = false

  constructor(rows: Rows, limit: number) {
    this.#rows = rows
    this.#limit = limit
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Entry<Uint8Array>> {
    for await (const row of this.#rows) {
      this.hasMore = this.count === this.#limit
      if (this.hasMore) return
      this.count += 1
      yield row
    }
  }
}

async function printLines({ terminal }: Context, rows: Rows, { keysOnly }: ScanCommandOptions): Promise<void> {
  for await (const row of rows) {
    const line = keysOnly ? JSON.stringify({ key: keyToJson(row.key), version: row.version }) : entryToJson(row)
    await writeLine(terminal, line)
  }
}

/** Prints tables of limited length, because columns can only be aligned once all their rows are known. */
async function printTable({ terminal }: Context, rows: Rows, options: ScanCommandOptions): Promise<void> {
  let pending: string[][] = []
  const flush = async () => {
    if (pending.length > 0)
      await terminal.write(table(options.keysOnly ? ['KEY', 'VERSION'] : ['KEY', 'VERSION', 'VALUE'], pending))
    pending = []
  }
  for await (const row of rows) {
    const key = oneLine(showKey(keyToJson(row.key)))
    pending.push(options.keysOnly ? [key, String(row.version)] : [key, String(row.version), oneLine(showValue(row))])
    if (pending.length === TABLE_ROWS) await flush()
  }
  await flush()
}
