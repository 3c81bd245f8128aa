import { createWriteStream } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { formatOperation } from '../../test/histories/history-file.js'
import { timelineHtml } from './timeline.js'
import type { RunOptions, RunResult } from './types.js'

/** Writes the results of a run: the history, summary.json and timeline.html. (The nodes' logs are there already.) */
export async function writeReport(options: RunOptions, result: RunResult): Promise<void> {
  const { out } = options
  const { history, scheduler, violations } = result
  await writeHistory(out, result)
  await writeFile(join(out, 'summary.json'), `${JSON.stringify(summaryOf(options, result), null, 2)}\n`)
  await writeFile(
    join(out, 'timeline.html'),
    timelineHtml({ title: options.name, operations: history.operations, faults: scheduler.faults, violations }),
  )
}

/** Writes history.jsonl, transactions.jsonl and faults.jsonl. */
export async function writeHistory(
  out: string,
  { history, scheduler }: Pick<RunResult, 'history' | 'scheduler'>,
): Promise<void> {
  await writeLines(join(out, 'history.jsonl'), history.operations.map(formatOperation))
  await writeLines(
    join(out, 'transactions.jsonl'),
    history.transactions.map((attempt) => JSON.stringify(attempt)),
  )
  await writeLines(
    join(out, 'faults.jsonl'),
    scheduler.faults.map((fault) => JSON.stringify(fault)),
  )
}

async function writeLines(path: string, lines: readonly string[]): Promise<void> {
  await pipeline(Readable.from(lines.map((line) => `${line}\n`)), createWriteStream(path))
}

function summaryOf(options: RunOptions, result: RunResult): object {
  const { name, nodes, seed, workloads } = options
  const { violations, history, seconds, skipped, scheduler, undecided, verdict } = result
  return {
    name,
    verdict,
    seed,
    nodes,
    seconds: Math.round(seconds),
    faultSeconds: Math.round(scheduler.faultMs / 1_000),
    workloads: Object.fromEntries(
      workloads.map((workload) => [workload.name, countsOf(history.counts(workload.name))]),
    ),
    faults: scheduler.counts(),
    errors: Object.fromEntries(history.errors),
    skipped,
    violations: violations.map(({ description, operations }) => ({ description, operations })),
    undecided,
  }
}

function countsOf({
  ok,
  reads,
  writes,
  unknown,
  crossRange,
  okByKey,
}: ReturnType<RunResult['history']['counts']>): object {
  return { ok, reads, writes, unknown, crossRange, keys: okByKey.size }
}

/** One row per run, followed by the reasons why runs are undecided. */
export function summaryTable(results: readonly RunResult[]): string {
  const head = [
    'run',
    'verdict',
    'seconds',
    'fault seconds',
    'faults',
    'ok',
    'reads',
    'writes',
    'unknown',
    'keys',
    'cross-range',
  ]
  const rows = results.map(({ history, name, seconds, scheduler, verdict }) => {
    const sum = history.total()
    const numbers = [
      seconds,
      scheduler.faultMs / 1_000,
      scheduler.faults.length,
      sum.ok,
      sum.reads,
      sum.writes,
      sum.unknown,
      sum.okByKey.size,
      sum.crossRange,
    ]
    return [name, verdict, ...numbers.map((number) => String(Math.round(number)))]
  })
  const widths = head.map((_, index) => Math.max(...[head, ...rows].map((row) => row[index]!.length)))
  const line = (row: readonly string[]): string =>
    row.map((cell, index) => (index < 2 ? cell.padEnd(widths[index]!) : cell.padStart(widths[index]!))).join('  ')
  const reason = results.flatMap(({ name, undecided }) => undecided.map((each) => `${name} is undecided: ${each}`))
  return [...[head, ...rows].map(line), ...reason].join('\n')
}

/** Formats the result of one run for the terminal. */
export function describeResult(result: RunResult, out: string): string {
  const { history, skipped, scheduler } = result
  const counts = Object.entries(scheduler.counts()).map(([name, count]) => `${name} ${count}`)
  const errors = [...history.errors].map(([code, count]) => `${code} ${count}`)
  return [
    summaryTable([result]),
    `faults: ${counts.join(', ')}`,
    `errors: ${errors.length === 0 ? 'none' : errors.join(', ')}`,
    ...skipped.map(({ nemesis, reason }) => `skipped ${nemesis}: ${reason}`),
    `history, faults, logs and timeline: ${out}`,
  ].join('\n')
}
