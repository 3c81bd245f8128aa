import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Command } from 'commander'
import type { Codec, Holdfast, KeyInput } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { importRows } from '../data/import-rows.js'
import { parseRow } from '../data/rows.js'
import { KeySample } from '../data/sampling.js'
import { type ClusterOptions, integer } from '../input/arguments.js'
import { readLines } from '../input/lines.js'
import { codecOption } from '../input/values.js'
import { startProgress } from '../output/progress.js'
import { inputOf, writeJson, writeLine } from '../output/terminal.js'

const IMPORT_TIMEOUT_MS = 30_000
const CONCURRENCY_DEFAULT = 512
const CONCURRENCY_MAX = 4_096
const PRESPLIT_MAX = 1_000
/** How much of standard input is read ahead as a sample. */
const SAMPLE_BYTES_MAX = 8 * 1024 * 1024

interface ImportCommandOptions extends ClusterOptions {
  readonly codec: Codec
  readonly presplit?: number
  readonly concurrency: number
}

export function importCommand(context: Context): Command {
  return clusterCommand('import', {
    details: `
Each line is {"key":…,"value":…}, with an optional "codec" that overrides --codec. A key is a string,
or an array for a tuple. Integers above 2^53 become bigints. Blank lines are skipped, and a value
that cannot be stored exactly is an error. If several rows have the same key, the last one wins; the
command reports how many were replaced, among the first million keys. An import is safe to repeat.

The rows of a table are written with their index entries, and one that violates a unique index stops
the import. A bucket's value is stored only with all its parts. The rows of apps are refused.

--presplit reads a file twice. From standard input it samples only the first 8 MiB.`,
    examples: [
      'holdfast import users.jsonl',
      'holdfast import users.jsonl --presplit 8',
      'holdfast export -e 10.0.0.1:7400 | holdfast import',
    ],
    timeoutMs: IMPORT_TIMEOUT_MS,
  })
    .argument('[file]', 'the file, or - for standard input', '-')
    .addOption(codecOption('msgpack'))
    .option(
      '--presplit <n>',
      'first split the cluster into this many ranges, at keys sampled from the input',
      integer({ min: 2, max: PRESPLIT_MAX }),
    )
    .option(
      '--concurrency <n>',
      'number of concurrent puts',
      integer({ min: 1, max: CONCURRENCY_MAX }),
      CONCURRENCY_DEFAULT,
    )
    .action(async (file: string, options: ImportCommandOptions) => {
      const source = await openSource(file, context)
      const { rows, replaced, skipped, seconds, splits } = await withCluster(context, options, (db) =>
        runImport(db, source, context, options),
      )
      const perSecond = Math.round(rows / Math.max(seconds, 0.001))
      if (replaced > 0) {
        context.terminal.note(`${replaced} rows replaced an earlier row with the same key\n`)
      }
      if (skipped > 0) context.terminal.note(`skipped ${skipped} locks and index entries; rows get new entries\n`)
      if (options.json) await writeJson(context.terminal, { rows, replaced, skipped, seconds, perSecond, splits })
      else await writeLine(context.terminal, `${rows} rows in ${seconds.toFixed(1)} s, ${perSecond} rows/s`)
    })
}

interface Source {
  /** The size of the input, or null for a stream. */
  readonly totalBytes: number | null
  /** Samples the keys, to choose where to split. */
  sample(codec: Codec): Promise<KeySample>
  /** Reads the whole input from the beginning. Call it only once. */
  read(): AsyncIterable<Uint8Array>
}

async function openSource(file: string, context: Context): Promise<Source> {
  if (file === '-') return inputSource(inputOf(context.terminal))
  const stats = await stat(file)
  if (stats.isDirectory()) throw new HoldfastError('INVALID_ARGUMENT', `${file} is a directory: expected a file`)
  // A pipe, as in `import <(zcat rows.gz)`, can be read only once.
  if (!stats.isFile()) return inputSource(createReadStream(file))
  const { size } = stats
  const read = () => createReadStream(file) as AsyncIterable<Uint8Array>
  return { totalBytes: size, read, sample: (codec) => sampleOf(read(), codec) }
}

/** Standard input can't be read twice, so the part that was read for the sample is kept in memory. */
function inputSource(input: AsyncIterable<Uint8Array>): Source {
  const chunks = input[Symbol.asyncIterator]()
  const buffered: Uint8Array[] = []
  return {
    totalBytes: null,
    async sample(codec) {
      for (let bytes = 0; bytes < SAMPLE_BYTES_MAX; ) {
        const next = await chunks.next()
        if (next.done === true) break
        buffered.push(next.value)
        bytes += next.value.length
      }
      return sampleOf(completeLines(buffered), codec)
    },
    async *read() {
      yield* buffered
      yield* { [Symbol.asyncIterator]: () => chunks }
    },
  }
}

/** Omits the last line, which may be incomplete. */
async function* completeLines(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  const all = Buffer.concat(chunks)
  yield all.subarray(0, all.lastIndexOf(10) + 1)
}

async function sampleOf(chunks: AsyncIterable<Uint8Array>, codec: Codec): Promise<KeySample> {
  const sample = new KeySample()
  for await (const line of readLines(chunks)) sample.add(parseRow(line, codec).key)
  return sample
}

async function runImport(db: Holdfast, source: Source, context: Context, options: ImportCommandOptions) {
  const splits = options.presplit === undefined ? 0 : await presplit(db, source, context, options)
  const progress = startProgress(context.terminal, source)
  const started = performance.now()
  try {
    const imported = await importRows(db, source.read(), {
      codec: options.codec,
      concurrency: options.concurrency,
      onProgress: (done) => progress.update(done),
    })
    return { ...imported, seconds: (performance.now() - started) / 1000, splits }
  } finally {
    progress.stop()
  }
}

async function presplit(
  db: Holdfast,
  source: Source,
  context: Context,
  options: ImportCommandOptions,
): Promise<number> {
  const splitKeys = (await source.sample(options.codec)).splitKeys(options.presplit!)
  let splits = 0
  for (const key of splitKeys) splits += (await trySplit(db, key)) ? 1 : 0
  if (splitKeys.length + 1 < options.presplit!) {
    context.terminal.note(
      `the keys of the input can be divided into ${splitKeys.length + 1} parts only, not ${options.presplit}\n`,
    )
  }
  return splits
}

/** Returns false if a range already begins at the key, for example in a repeated import. */
async function trySplit(db: Holdfast, key: KeyInput): Promise<boolean> {
  try {
    await db.cluster.split(key)
    return true
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'INVALID_ARGUMENT') return false
    throw error
  }
}
