import { type Command, Option } from 'commander'
import type { Holdfast } from '../../src/client/index.js'
import { formatDuration } from '../../src/common/base/duration.js'
import { limits } from '../../src/common/base/limits.js'
import { LoadGenerator, type LoadOptions, type LoadResult } from '../bench/load.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, duration, integer, size } from '../input/arguments.js'
import { EXIT_INTERRUPTED, interruptible } from '../interrupt.js'
import { EXIT_UNAVAILABLE } from '../output/exit-codes.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

export function benchCommand(context: Context): Command {
  return clusterCommand('bench', {
    details: `
Writes string keys under --prefix and a random id, so it never touches existing keys. It deletes
them at the end, also after Ctrl-C. If a request fails, the exit code is 3, and the request counts
as the full --timeout in the latencies.`,
    examples: [
      'holdfast bench',
      'holdfast bench --op get --concurrency 512 --duration 5s',
      'holdfast bench --count 1000 --value-size 4KiB --json',
    ],
  })
    .addOption(new Option('--op <op>', 'operation to measure').choices(['put', 'get']).default('put'))
    .option(
      '--concurrency <n>',
      'number of concurrent requests',
      integer({ min: 1, max: limits.clientRequestsInFlightMax }),
      64,
    )
    .addOption(
      new Option('--duration <duration>', 'stop after this time')
        .argParser(duration({ maxMs: 3_600_000 }))
        .default(10_000, '10s'),
    )
    .option('--count <n>', 'stop after this many requests', integer({ min: 1 }))
    .option('--keys <n>', 'number of distinct keys', integer({ min: 1, max: 10_000_000 }), 10_000)
    .option('--value-size <size>', 'size of each value', size({ min: 1, max: limits.valueBytesMax }), 256)
    .option('--prefix <text>', 'prefix of the keys', 'bench/')
    .action((options: ClusterOptions & LoadOptions) =>
      withCluster(context, options, (db) => interruptible((stop) => runBench(context, db, options, stop))),
    )
}

async function runBench(context: Context, db: Holdfast, options: ClusterOptions & LoadOptions, stop: AbortSignal) {
  const { terminal } = context
  const fail = (message: string) => {
    context.exitCode = EXIT_UNAVAILABLE
    terminal.note(`${message}\n`)
  }
  if (terminal.stderrIsTty) terminal.note(`measuring ${options.op} for up to ${formatDuration(options.duration)}\n`)
  const generator = new LoadGenerator(db, options)
  const cleanUp = () => {
    if (stop.aborted)
      terminal.note(`deleting the keys under ${generator.keyPrefix}; press Ctrl-C again to leave them\n`)
    return generator
      .cleanUp()
      .catch((error: Error) => fail(`could not delete the keys under ${generator.keyPrefix}: ${error.message}`))
  }
  // The keys are deleted before the result is printed, because writing to a closed pipe ends the process.
  const result = await generator.run(stop).finally(cleanUp)
  await writeResult(terminal, options, result, resultTable(result))
  if (result.failed > 0) fail(`${result.failed} requests failed: ${JSON.stringify(result.errors)}`)
  if (stop.aborted) context.exitCode = EXIT_INTERRUPTED
}

function resultTable(result: LoadResult): string {
  const latencies = [result.p50Ms, result.p99Ms, result.p999Ms, result.maxMs].map((ms) => ms.toFixed(2))
  return table(
    ['OP', 'CONCURRENCY', 'REQUESTS', 'SECONDS', 'PER SECOND', 'P50 MS', 'P99 MS', 'P99.9 MS', 'MAX MS'],
    [[result.op, result.concurrency, result.succeeded, result.seconds.toFixed(1), result.perSecond, ...latencies]],
  )
}
