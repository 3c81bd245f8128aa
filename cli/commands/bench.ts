import { Command, Option } from 'commander'
import { limits } from '../../src/common/base/limits.js'
import { type ClusterOptions, deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { EXIT_UNAVAILABLE } from '../output/failure.js'
import { generateLoad, type LoadResult } from '../bench/load.js'
import { table } from '../output/tables.js'
import { writeJson } from '../output/terminal.js'

const SECONDS_MAX = 3_600
const COUNT_MAX = 1_000_000_000
const KEYS_MAX = 10_000_000

interface BenchOptions extends ClusterOptions {
  readonly op: 'put' | 'get'
  readonly callers: number
  readonly seconds: number
  readonly count: number
  readonly keys: number
  readonly valueBytes: number
  readonly prefix: string
}

export function benchCommand(context: Context): Command {
  return new Command('bench')
    .description('put load on a running cluster and print throughput and latencies')
    .addOption(new Option('--op <op>', 'operation to measure').choices(['put', 'get']).default('put'))
    .addOption(
      bounded('--callers <n>', 'number of concurrent calls', { max: limits.clientRequestsInFlightMax, fallback: 64 }),
    )
    .addOption(bounded('--seconds <n>', 'stop after this time', { max: SECONDS_MAX, fallback: 10 }))
    .addOption(bounded('--count <n>', 'stop after this many calls', { max: COUNT_MAX }).default(COUNT_MAX, 'unlimited'))
    .addOption(bounded('--keys <n>', 'number of different keys', { max: KEYS_MAX, fallback: 10_000 }))
    .addOption(bounded('--value-bytes <n>', 'size of each value', { max: limits.valueBytesMax, fallback: 256 }))
    .addOption(new Option('--prefix <text>', 'prefix of the keys').default('bench/'))
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Writes string keys that begin with --prefix (also to prepare for --op get), and does not delete
them. If a call fails, the exit code is 3, and the call is counted with the full --deadline in the
latencies.

Examples:
  holdfast bench
  holdfast bench --op get --callers 512 --seconds 5
  holdfast bench --count 1000 --json`,
    )
    .action(async (options: BenchOptions) => {
      if (context.terminal.stderrIsTty) context.terminal.note(`${options.op}: up to ${options.seconds} s\n`)
      const result = await withCluster(context, options, (db) => generateLoad(db, options))
      if (options.json) await writeJson(context.terminal, result)
      else await context.terminal.write(resultTable(result))
      if (result.failed > 0) {
        context.exitCode = EXIT_UNAVAILABLE
        context.terminal.note(`${result.failed} calls failed: ${JSON.stringify(result.errors)}\n`)
      }
    })
}

function bounded(flags: string, description: string, { max, fallback }: { max: number; fallback?: number }): Option {
  return new Option(flags, description).argParser(integer({ min: 1, max })).default(fallback)
}

function resultTable(result: LoadResult): string {
  const ms = (value: number) => value.toFixed(2)
  return table(
    ['OP', 'CALLERS', 'CALLS', 'SECONDS', 'PER SECOND', 'P50 MS', 'P99 MS', 'P99.9 MS', 'MAX MS'],
    [
      [
        result.op,
        result.callers,
        result.done,
        result.seconds.toFixed(1),
        result.perSecond,
        ms(result.p50Ms),
        ms(result.p99Ms),
        ms(result.p999Ms),
        ms(result.maxMs),
      ],
    ],
  )
}
