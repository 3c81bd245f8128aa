// Counts messages, bytes and rows in simulated clusters that are too large to run on one machine. The counts are the
// same on every machine.
import { runCommand, UsageError } from '../../jepsen-like-tests/runner/command.js'
import type { SimCluster } from '../../src/testing/simulator/cluster.js'
import { Counter, idleTraffic, startHosts, startNodes, startRunners, upTo } from '../../test/sim/traffic/fleets.js'
import { type Counts, measureTraffic, type Traffic } from '../../test/sim/traffic/meter.js'
import { printTable } from '../lib/report.js'

const SIZES = [3, 10, 30, 100]
const CALLERS = 64
const CALLS_PER_CALLER = 20
const VALUE = 'x'.repeat(256)

interface Fleet {
  readonly cluster: SimCluster
  readonly operations: Readonly<Record<string, (choice: number) => Promise<unknown>>>
}

const FLEETS: Readonly<Record<string, (size: number, rangesPerNode: number) => Promise<Fleet>>> = {
  async nodes(size, rangesPerNode) {
    const { cluster, db, keys } = await startNodes(size, rangesPerNode)
    const keyOf = (choice: number) => keys[choice % keys.length]!
    return {
      cluster,
      operations: { put: (choice) => db.put(keyOf(choice), VALUE), get: (choice) => db.get(keyOf(choice)) },
    }
  },
  async hosts(size) {
    const { cluster, caller } = await startHosts(size)
    return { cluster, operations: { command: (choice) => caller.entity(Counter, `${choice}`).add() } }
  },
  async runners(size) {
    const { cluster } = await startRunners(size)
    return { cluster, operations: {} }
  },
}

await runCommand(
  {
    name: 'bench -- traffic',
    about: 'Counts the messages, bytes and rows of 3, 10, 30 and 100 simulated nodes, hosts and runners.',
    settings: {
      only: { value: Object.keys(FLEETS).join(), about: 'what to grow' },
      'up-to': { value: 100, min: 3, max: 100, about: 'the largest size' },
      ranges: { value: 3, min: 1, max: 100, about: 'ranges per node, each with three replicas' },
    },
    secondsMax: ({ ranges }) => 600 + 60 * ranges,
  },
  async ({ only, 'up-to': sizeMax, ranges }) => {
    const rows: (string | number)[][] = []
    for (const kind of only.split(',')) {
      const start = FLEETS[kind]
      if (start === undefined) throw new UsageError(`--only: expected some of ${Object.keys(FLEETS)}, got ${kind}`)
      for (const size of SIZES.filter((each) => each <= sizeMax)) {
        const { cluster, operations } = await start(size, ranges)
        rows.push([`${size} ${kind}`, 'idle second', ...cellsOf(await idleTraffic(cluster))])
        for (const [name, call] of Object.entries(operations))
          rows.push([`${size} ${kind}`, name, ...cellsOf(await trafficPerCall(cluster, call))])
        if (cluster.violations.length > 0) throw new Error(cluster.violations[0])
        process.stderr.write(`${size} ${kind} done\n`)
      }
    }
    printTable(
      ['', 'per', 'messages', 'bytes', 'rows', 'busiest node: messages', 'bytes', 'rows', 'keepalives', 'most sent'],
      rows,
    )
    return null
  },
)

/** Makes the same calls twice, and counts only the second time, when routes are known and entities are loaded. */
async function trafficPerCall(cluster: SimCluster, call: Fleet['operations'][string]): Promise<Traffic> {
  const random = cluster.random.fork('calls')
  const choices = upTo(CALLERS).map(() => upTo(CALLS_PER_CALLER).map(() => random.below(1_000_000)))
  const runCaller = async (own: readonly number[]) => {
    for (const choice of own) await call(choice)
  }
  const load = () => cluster.run(() => Promise.all(choices.map(runCaller)))
  await load()
  return measureTraffic(cluster, CALLERS * CALLS_PER_CALLER, load)
}

function cellsOf({ total, busiest, byType: { keepalive = 0, ...byType } }: Traffic): (string | number)[] {
  const round = (count: number) => Number(count.toPrecision(3))
  const cells = ({ messages, bytes, rows }: Counts) => [messages, bytes, rows].map(round)
  const ranked = Object.entries(byType).sort(([, a], [, b]) => b - a)
  const mostSent = ranked.slice(0, 3).map(([type, count]) => `${type} ${round(count)}`)
  return [...cells(total), ...cells(busiest), round(keepalive), mostSent.join(', ')]
}
