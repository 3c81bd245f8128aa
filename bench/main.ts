// Measures the throughput and latency of puts and gets. Each system runs as three processes, and this process generates
// the load. Keys have 16 bytes and values 256 bytes. Holdfast syncs every write on a majority, and serves linearizable
// reads without leases. Every round starts each system afresh, and the median round is reported.
import { runCommand, type Scope } from '../jepsen-like-tests/runner/command.js'
import { type Cost, measureCost } from './lib/costs.js'
import {
  callOf,
  fill,
  KEY_STRIDE,
  type Measurement,
  measureColdStart,
  measureLoad,
  WARM_UP_CALLS,
  warmUp,
} from './lib/load.js'
import { medianBy, printTable, sendResults } from './lib/report.js'
import { parseSystems, type System, systems } from './lib/systems.js'

interface Row extends Measurement, Partial<Cost> {
  readonly system: string
  readonly op: string
  readonly concurrency: number
  readonly coldPerSecond?: number
  /** The rate relative to that of the same operation in the same round, on a warm cluster with a single range. */
  readonly ratio?: number
  /** With many ranges, how many each node led at the end. */
  readonly leaders?: readonly number[] | undefined
}

export type StoreResults = readonly Row[]

interface Options {
  readonly seconds: number
  readonly singleCaller: boolean
  readonly ranges: number
}

const OPERATION_NAMES = { put: 'put', get: 'get', leaseGet: 'get, leader lease' } as const
/** One range for each node. A single range has all calls in one batch, which no real store does. */
const BASELINE_RANGES = 3
const MANY_RANGES_CONCURRENCY = 64
const WARM_UP_CONCURRENCY = 64

await runCommand(
  {
    name: 'bench',
    about: 'Measures the throughput and latency of puts and gets, with 1, 64 and 512 concurrent requests.',
    settings: {
      compare:
        'also measure Holdfast with TLS, a minimal replicated log (the baseline), and etcd, Valkey and PostgreSQL if installed',
      systems: { value: '', about: `systems to measure, from ${systems.map(({ name }) => name).join(',')}` },
      'single-caller': 'measure only one caller, and add its CPU time, context switches and system calls (Linux only)',
      ranges: { value: 100, min: 2, max: 10_000, about: 'number of ranges for the puts and gets over many ranges' },
      rounds: { value: 3, min: 1, max: 20, about: 'number of rounds; the median is reported' },
      seconds: { value: 3, min: 1, max: 60, about: 'duration of each measurement' },
      json: 'print JSON',
    },
    secondsMax: ({ rounds, seconds, ranges }) =>
      120 + rounds * ((systems.length + 2) * (200 + 10 * seconds) + ranges / 5),
  },
  async ({ compare, systems: systemNames, 'single-caller': singleCaller, rounds, seconds, ranges, json }, scope) => {
    const options = { singleCaller, seconds, ranges }
    const chosen = compare && !systemNames ? installedSystems() : parseSystems(systemNames || 'holdfast')
    const measured: Row[] = []
    for (let round = 1; round <= rounds; round++) {
      for (const system of chosen) {
        const rows = await measureSystem(system, options, scope)
        const rangeCounts = system.hasRanges && !singleCaller ? new Set([BASELINE_RANGES, ranges]) : []
        for (const count of rangeCounts)
          rows.push(...(await measureRanges(system, { ...options, ranges: count, singleRange: rows }, scope)))
        measured.push(...rows)
      }
      process.stderr.write(`round ${round} of ${rounds} done\n`)
    }
    const rows = medianRows(measured)
    if (json) console.log(JSON.stringify(rows, null, 2))
    else printRows(rows, options)
    await sendResults<StoreResults>(rows)
    return null
  },
)

async function measureSystem(system: System, { seconds, singleCaller }: Options, scope: Scope): Promise<Row[]> {
  const { client, pids, stop } = await system.start(scope)
  try {
    const cold = { system: system.name, op: 'put, first 10 s', concurrency: 1, ...(await measureColdStart(client)) }
    await fill(client)
    const rows: Row[] = []
    for (const op of ['put', 'get', 'leaseGet'] as const) {
      if (client[op] === undefined) continue
      const call = callOf(client, op)
      if (singleCaller) await warmUp({ concurrency: WARM_UP_CONCURRENCY, call }, WARM_UP_CALLS.store)
      // The heaviest load comes first, because a lone caller's warm-up relies on it.
      for (const concurrency of singleCaller ? [1] : system.concurrencyLevels.toReversed()) {
        const measurement = await measureLoad({ concurrency, call }, { warmUpCalls: WARM_UP_CALLS.store, seconds })
        const cost = singleCaller ? await measureCost((n) => call(n * KEY_STRIDE), pids) : {}
        rows.push({ system: system.name, op: OPERATION_NAMES[op], concurrency, ...measurement, ...cost })
      }
    }
    return [relativeTo('put', cold, rows), ...rows]
  } finally {
    await stop()
  }
}

/**
 * Measures puts and gets over many ranges, with spread leaders. Splits make V8 discard most of a node's optimized code,
 * so this starts a new cluster, splits it first, and then gives it the same warm-up as the single-range cluster.
 */
async function measureRanges(
  system: System,
  { seconds, ranges, singleRange }: Options & { singleRange: readonly Row[] },
  scope: Scope,
): Promise<Row[]> {
  const { client, countLeaders, stop } = await system.start(scope, { ranges })
  try {
    await measureColdStart(client)
    await fill(client)
    const concurrency = MANY_RANGES_CONCURRENCY
    const rows: Row[] = []
    for (const op of ['put', 'get'] as const) {
      const call = callOf(client, op)
      const measurement = await measureLoad({ concurrency, call }, { warmUpCalls: WARM_UP_CALLS.store, seconds })
      const leaders = await countLeaders?.()
      const row = { system: system.name, op: `${op}, ${ranges} ranges`, concurrency, ...measurement, leaders }
      rows.push(relativeTo(op, row, singleRange))
    }
    return rows
  } finally {
    await stop()
  }
}

function relativeTo(op: 'put' | 'get', row: Row, others: readonly Row[]): Row {
  const reference = others.find((other) => other.op === op && other.concurrency === row.concurrency)!
  return { ...row, ratio: Math.round((100 * row.perSecond) / reference.perSecond) / 100 }
}

function medianRows(rows: readonly Row[]): Row[] {
  const groups = new Map<string, Row[]>()
  for (const row of rows) {
    const name = `${row.system} ${row.op} ${row.concurrency}`
    groups.set(name, [...(groups.get(name) ?? []), row])
  }
  return [...groups.values()].map((group) => medianBy(group, ({ perSecond }) => perSecond))
}

function printRows(rows: readonly Row[], { singleCaller }: Options): void {
  const columns: Partial<Record<keyof Row, string>> = {
    system: 'system',
    op: 'operation',
    concurrency: 'concurrency',
    perSecond: 'per second',
    coldPerSecond: 'cold',
    p50Ms: 'p50 ms',
    p99Ms: 'p99 ms',
    ratio: 'ratio to warm, 1 range',
    ...(!singleCaller && { leaders: 'leaders' }),
    ...(singleCaller && { cpuUs: 'CPU µs', contextSwitches: 'context switches', systemCalls: 'system calls' }),
  }
  const fields = Object.keys(columns) as (keyof Row)[]
  printTable(
    Object.values(columns),
    rows.map((row) => fields.map((field) => String(row[field] ?? ''))),
  )
}

function installedSystems(): System[] {
  const missing = systems.filter((system) => system.isInstalled?.() === false)
  for (const { name } of missing) process.stderr.write(`skipping ${name}: its server is not on the PATH\n`)
  return systems.filter((system) => !missing.includes(system))
}
