// npm run bench -- [--compare] [--json] [--rounds N] [--seconds N] [--systems holdfast,holdfast-tls,etcd3,limit]
// Three processes per system, keys of 16 B, values of 256 B, every write synced on a majority, linearizable reads
// without leases, and all callers in this process. In each round the systems take turns, and each starts fresh; a row
// is the median of its rounds. "first puts" are calls 101 to 1,100 of a new cluster.
import Table from 'cli-table3'
import { runCommand, UsageError } from '../jepsen-like-tests/runner/command.js'
import { fill, type Measured, measure, measureFirst } from './lib/load.js'
import { type System, systems } from './lib/systems.js'

interface Row extends Measured {
  system: string
  op: 'put' | 'get' | 'first puts' | 'put, 100 ranges'
  callers: number
}

const RANGES = 100
const PUT_IN_RANGES = 'put, 100 ranges'
const CALLERS_IN_RANGES = 64

await runCommand(
  {
    name: 'bench',
    about: 'Puts and gets per second, and their latency, for one, 64 and 512 callers.',
    settings: {
      compare: 'compare with TLS, with etcd, and with the minimal cost of a replicated write on these libraries',
      systems: { value: '', about: `compare only these: ${systems.map(({ name }) => name).join(',')}` },
      rounds: { value: 3, min: 1, max: 20, about: 'rounds; each row is their median' },
      seconds: { value: 3, min: 1, max: 60, about: 'seconds per row and round' },
      json: 'print JSON',
    },
    secondsMax: ({ rounds, seconds }) => 120 + rounds * (systems.length + 1) * (60 + 10 * seconds),
  },
  async ({ compare, systems: named, rounds, seconds, json }) => {
    const chosen = choose(named || (compare ? systems.map(({ name }) => name).join(',') : 'holdfast'))
    const measured: Row[] = []
    for (let round = 1; round <= rounds; round++) {
      for (const system of chosen) {
        measured.push(...(await measureSystem(system, seconds)))
        if (system.hasRanges) measured.push(await measureRanges(system, seconds))
      }
      process.stderr.write(`round ${round} of ${rounds} done\n`)
    }
    const rows = medians(measured)
    if (json) console.log(JSON.stringify(rows, null, 2))
    else print(rows)
    return null
  },
)

async function measureSystem(system: System, seconds: number): Promise<Row[]> {
  const running = await system.start()
  const { client } = running
  try {
    const own: Row[] = [{ system: system.name, op: 'first puts', callers: 1, ...(await measureFirst(client)) }]
    await fill(client)
    for (const op of ['put', 'get'] as const) {
      for (const callers of system.callers) {
        own.push({ system: system.name, op, callers, ...(await measure(client, { op, callers, seconds })) })
      }
    }
    return own
  } finally {
    await running.stop()
  }
}

/**
 * On a cluster of its own, which gets the same calls before this row as the one with a single range before its row of as many
 * callers. Splits make V8 discard most of a node's optimized code, so a row directly after them would measure its compiler.
 */
async function measureRanges(system: System, seconds: number): Promise<Row> {
  const running = await system.start(RANGES)
  const { client } = running
  try {
    await measureFirst(client)
    await fill(client)
    await measure(client, { op: 'put', callers: 1, seconds })
    const load = { op: 'put', callers: CALLERS_IN_RANGES, seconds } as const
    return { system: system.name, op: PUT_IN_RANGES, callers: load.callers, ...(await measure(client, load)) }
  } finally {
    await running.stop()
  }
}

function medians(all: readonly Row[]): Row[] {
  const groups = new Map<string, Row[]>()
  for (const row of all) {
    const name = `${row.system} ${row.op} ${row.callers}`
    groups.set(name, [...(groups.get(name) ?? []), row])
  }
  return [...groups.values()].map((group) => group.sort((a, b) => a.perSecond - b.perSecond)[group.length >> 1]!)
}

function print(all: readonly Row[]): void {
  const table = new Table({ head: ['system', 'op', 'callers', 'per second', 'p50 ms', 'p99 ms'] })
  for (const { system, op, callers, perSecond, p50Ms, p99Ms } of all)
    table.push([system, op, callers, perSecond, p50Ms, p99Ms])
  console.log(table.toString())
}

function choose(names: string): System[] {
  return names.split(',').map((name) => {
    const system = systems.find((each) => each.name === name)
    if (system !== undefined) return system
    throw new UsageError(`--systems: expected some of ${systems.map((each) => each.name).join(', ')}, got ${name}`)
  })
}
