import { Command, Option } from 'commander'
import { keyToJson } from '../../src/client/data/key-json.js'
import type { Entry, ScanOptions } from '../../src/client/index.js'
import {
  type ClusterOptions,
  consistencyOption,
  deadlineOption,
  endpointOption,
  integer,
  maxStaleOption,
  type ReadCommandOptions,
  rawOption,
  readOptionsOf,
} from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { namespaceOf, parseKey, showKey } from '../input/keys.js'
import { oneLine, table } from '../output/tables.js'
import { writeLine } from '../output/terminal.js'
import { entryToJson, showValue } from '../input/values.js'

const LIMIT_DEFAULT = 100
/** The scan requests one row more than the limit, to find out whether there are more. */
const LIMIT_MAX = Number.MAX_SAFE_INTEGER - 1
const TABLE_ROWS = 1_000

interface ScanCommandOptions extends ClusterOptions, ReadCommandOptions {
  readonly prefix?: string
  readonly start?: string
  readonly end?: string
  readonly limit: number
  readonly reverse?: true
  readonly keysOnly?: true
  readonly keyType?: 'raw' | 'tuple'
  readonly raw?: true
}

export function scanCommand(context: Context): Command {
  return new Command('scan')
    .description('list keys and values in key order')
    .addOption(new Option('--prefix <key>', 'only keys with this prefix').conflicts(['start', 'end']))
    .addOption(new Option('--start <key>', 'first key (included)'))
    .addOption(new Option('--end <key>', 'upper bound (not included)'))
    .addOption(
      new Option('--limit <n>', 'maximum number of rows')
        .argParser(integer({ min: 1, max: LIMIT_MAX }))
        .default(LIMIT_DEFAULT),
    )
    .addOption(new Option('--reverse', 'in descending order of keys'))
    .addOption(new Option('--keys-only', 'omit the values'))
    .addOption(
      new Option(
        '--key-type <name>',
        'string keys (raw) or tuple keys (default: that of the given keys, else raw)',
      ).choices(['raw', 'tuple']),
    )
    .addOption(consistencyOption())
    .addOption(maxStaleOption())
    .addOption(rawOption())
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(new Option('--json', 'print one JSON object per line'))
    .addHelpText(
      'after',
      `
A scan lists either string keys or tuple keys (such as \`["user",42]\`), depending on the given
keys. Without any it lists string keys; use --key-type tuple to list all tuple keys.

Each range is read at one moment, but different ranges are read at different moments. To copy all
data exactly use \`holdfast export\`.

Examples:
  holdfast scan --prefix user/
  holdfast scan --start a --end m --limit 20
  holdfast scan --prefix '["user"]' --reverse --json
  holdfast scan --key-type tuple --keys-only`,
    )
    .action(async (options: ScanCommandOptions) => {
      const asked = scanOptions(options)
      await withCluster(context, options, async (db) => {
        const rows = new LimitedRows(db.scan<Uint8Array>(asked), options.limit)
        if (options.json) await printLines(context, rows, options)
        else await printTable(context, rows, options)
        if (rows.hasMore) context.terminal.note(`stopped after ${rows.count} rows; use --limit to see more\n`)
        if (rows.count === 0) context.terminal.note(`${KINDS[asked.keyType]}\n`)
      })
    })
}

function scanOptions(options: ScanCommandOptions): ScanOptions & { readonly keyType: 'raw' | 'tuple' } {
  const keys = Object.entries({ prefix: options.prefix, start: options.start, end: options.end })
    .filter((pair): pair is [string, string] => pair[1] !== undefined)
    .map(([name, text]) => [name, parseKey(text, options)] as const)
  const first = keys[0]
  return {
    ...Object.fromEntries(keys),
    keyType: options.keyType ?? (first === undefined ? 'raw' : namespaceOf(first[1])),
    limit: options.limit + 1,
    raw: true,
    reverse: options.reverse === true,
    keysOnly: options.keysOnly === true,
    ...readOptionsOf(options),
  }
}

type Rows = AsyncIterable<Entry<Uint8Array>>

const KINDS = {
  raw: 'no string keys found (for tuple keys use --key-type tuple)',
  tuple: 'no tuple keys found (for string keys use --key-type raw)',
} as const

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
