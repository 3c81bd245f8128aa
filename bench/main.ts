// Measures the throughput and latency of puts and gets. Each system runs as three processes, and this process generates
// the load. Keys have 16 bytes and values 256 bytes. Holdfast syncs every write on a majority, and serves linearizable
// reads without leases. Every round starts each system afresh, and the median round is reported.
import { runCommand, UsageError } from '../jepsen-like-tests/runner/command.js'
import { fill, type Measurement, measureColdStart, measureOperation } from './lib/load.js'
import { medianBy, printTable } from './lib/report.js'
import { isInstalled, type System, systems } from './lib/systems.js'

interface Row extends Measurement {
  system: string
  op: 'put' | 'get' | 'put, cold start' | 'put, 100 ranges'
  concurrency: number
}

const RANGES = 100
const MANY_RANGES_PUT = 'put, 100 ranges'
const MANY_RANGES_CONCURRENCY = 64

await runCommand(
  {
    name: 'bench',
    about: 'Measures the throughput and latency of puts and gets, with 1, 64 and 512 concurrent requests.',
    settings: {
      compare:
        'also measure Holdfast with TLS, a minimal replicated log (the baseline), and etcd and Valkey if installed',
      systems: { value: '', about: `systems to measure, from ${systems.map(({ name }) => name).join(',')}` },
      rounds: { value: 3, min: 1, max: 20, about: 'number of rounds; the median is reported' },
      seconds: { value: 3, min: 1, max: 60, about: 'duration of each measurement' },
      json: 'print JSON',
    },
    secondsMax: ({ rounds, seconds }) => 120 + rounds * (systems.length + 1) * (60 + 10 * seconds),
  },
  async ({ compare, systems: systemNames, rounds, seconds, json }) => {
    const chosen = compare && !systemNames ? installedSystems() : parseSystems(systemNames || 'holdfast')
    const measured: Row[] = []
    for (let round = 1; round <= rounds; round++) {
      for (const system of chosen) {
        measured.push(...(await measureSystem(system, seconds)))
        if (system.hasRanges) measured.push(await measureRanges(system, seconds))
      }
      process.stderr.write(`round ${round} of ${rounds} done\n`)
    }
    const rows = medianRows(measured)
    if (json) console.log(JSON.stringify(rows, null, 2))
    else printRows(rows)
    return null
  },
)

async function measureSystem(system: System, seconds: number): Promise<Row[]> {
  const running = await system.start()
  const { client } = running
  try {
    const rows: Row[] = [
      { system: system.name, op: 'put, cold start', concurrency: 1, ...(await measureColdStart(client)) },
    ]
    await fill(client)
    for (const op of ['put', 'get'] as const) {
      for (const concurrency of system.concurrencyLevels) {
        rows.push({
          system: system.name,
          op,
          concurrency,
          ...(await measureOperation(client, { op, concurrency, seconds })),
        })
      }
    }
    return rows
  } finally {
    await running.stop()
  }
}

/**
 * Measures puts spread over many ranges. Splits make V8 discard most of a node's optimized code, so this starts a new
 * cluster, splits it first, and then gives it the same warm-up as the single-range cluster.
 */
async function measureRanges(system: System, seconds: number): Promise<Row> {
  const running = await system.start(RANGES)
  const { client } = running
  try {
    await measureColdStart(client)
    await fill(client)
    await measureOperation(client, { op: 'put', concurrency: 1, seconds })
    const load = { op: 'put', concurrency: MANY_RANGES_CONCURRENCY, seconds } as const
    return {
      system: system.name,
      op: MANY_RANGES_PUT,
      concurrency: load.concurrency,
      ...(await measureOperation(client, load)),
    }
  } finally {
    await running.stop()
  }
}

function medianRows(rows: readonly Row[]): Row[] {
  const groups = new Map<string, Row[]>()
  for (const row of rows) {
    const name = `${row.system} ${row.op} ${row.concurrency}`
    groups.set(name, [...(groups.get(name) ?? []), row])
  }
  return [...groups.values()].map((group) => medianBy(group, ({ perSecond }) => perSecond))
}

function printRows(rows: readonly Row[]): void {
  printTable(
    ['system', 'operation', 'concurrency', 'per second', 'p50 ms', 'p99 ms'],
    rows.map((row) => [row.system, row.op, row.concurrency, row.perSecond, row.p50Ms, row.p99Ms]),
  )
}

function installedSystems(): System[] {
  const missing = systems.filter((system) => !isInstalled(system))
  for (const { name, program } of missing) process.stderr.write(`skipping ${name}: ${program} is not on the PATH\n`)
  return systems.filter((system) => !missing.includes(system))
}

function parseSystems(names: string): System[] {
  return names.split(',').map((name) => {
    const system = systems.find((each) => each.name === name)
    if (system !== undefined && !isInstalled(system))
      throw new UsageError(`${system.program} is not on the PATH: install it, or leave ${name} out of --systems`)
    if (system !== undefined) return system
    throw new UsageError(`--systems: expected some of ${systems.map((each) => each.name).join(', ')}, got ${name}`)
  })
}
