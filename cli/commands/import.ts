import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Command } from 'commander'
import type { Codec, Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { IMPORT_CONCURRENCY_DEFAULT, importRows } from '../data/import-rows.js'
import { type ClusterOptions, integer } from '../input/arguments.js'
import { codecOption } from '../input/values.js'
import { startProgress } from '../output/progress.js'
import { inputOf, writeJson, writeLine } from '../output/terminal.js'

const IMPORT_TIMEOUT_MS = 30_000
const CONCURRENCY_MAX = 4_096

interface ImportCommandOptions extends ClusterOptions {
  readonly codec: Codec
  readonly concurrency: number
}

export function importCommand(context: Context): Command {
  return clusterCommand('import', {
    details: `
Each row is {"key":…,"value":…}. Rows follow each other, as in JSON Lines, or form one array, and may
be indented. A key is a string, or an array for a tuple. "codec" overrides --codec, and "expiresAt"
is a deadline in milliseconds since the Unix epoch. A row whose deadline has passed leaves its key
without a value, and is counted. If several rows have the same key, the last one wins; the command
reports how many were replaced, among the first million keys. An import is safe to repeat.

A value that cannot be stored exactly is an error. Integers above 2^53 become bigints, and names
that begin with $ stand for types, as in {"$date":"2027-01-31T12:00:00Z"}. To store JSON that has
its own such names, such as $ref, pass --codec json.

The rows of a table are written with their index entries, and one that violates a unique index stops
the import. A bucket's value is stored only with all its parts. The rows of apps are refused.`,
    examples: ['holdfast import users.jsonl', 'holdfast export -e 10.0.0.1:7400 | holdfast import'],
    timeoutMs: IMPORT_TIMEOUT_MS,
  })
    .argument('[file]', 'the file, or - for standard input', '-')
    .addOption(codecOption('msgpack'))
    .option(
      '--concurrency <n>',
      'number of rows written at once',
      integer({ min: 1, max: CONCURRENCY_MAX }),
      IMPORT_CONCURRENCY_DEFAULT,
    )
    .action(async (file: string, options: ImportCommandOptions) => {
      const source = await openSource(file, context)
      const { rows, replaced, skipped, expired, seconds } = await withCluster(context, options, (db) =>
        runImport(db, source, context, options),
      )
      const perSecond = Math.round(rows / Math.max(seconds, 0.001))
      if (replaced > 0) {
        context.terminal.note(`${replaced} rows replaced an earlier row with the same key\n`)
      }
      if (skipped > 0) context.terminal.note(`skipped ${skipped} locks and index entries; rows get new entries\n`)
      if (expired > 0) context.terminal.note(`${expired} rows had already expired, so their keys have no value\n`)
      if (options.json) await writeJson(context.terminal, { rows, replaced, skipped, expired, seconds, perSecond })
      else await writeLine(context.terminal, `${rows} rows in ${seconds.toFixed(1)} s, ${perSecond} rows/s`)
    })
}

interface Source {
  readonly name: string
  /** The size of the input, or null for a stream. */
  readonly totalBytes: number | null
  /** Reads the whole input. Call it only once. */
  read(): AsyncIterable<Uint8Array>
}

async function openSource(file: string, context: Context): Promise<Source> {
  if (file === '-') {
    const input = inputOf(context.terminal)
    return { name: 'standard input', totalBytes: null, read: () => input }
  }
  const stats = await stat(file)
  if (stats.isDirectory()) throw new HoldfastError('INVALID_ARGUMENT', `${file} is a directory: expected a file`)
  // A pipe, as in `import <(zcat rows.gz)`, has no size.
  return { name: file, totalBytes: stats.isFile() ? stats.size : null, read: () => createReadStream(file) }
}

async function runImport(db: Holdfast, source: Source, context: Context, options: ImportCommandOptions) {
  const progress = startProgress(context.terminal, source)
  const started = performance.now()
  try {
    const imported = await importRows(db, source.read(), {
      name: source.name,
      codec: options.codec,
      concurrency: options.concurrency,
      onProgress: (done) => progress.update(done),
    })
    return { ...imported, seconds: (performance.now() - started) / 1000 }
  } finally {
    progress.stop()
  }
}
