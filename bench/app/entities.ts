// Three node processes; callers in this process, which is also the host, unless a row says otherwise. In each round all
// rows take turns. A row is the median of its rounds, and a bar the median of the ratios within rounds.
import Printed from 'cli-table3'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import { eventually, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { type App, createApp } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import { readAppRegistry } from '../../src/app/host/routing/directory.js'
import { lookStatelessly, Table, tryBetStatelessly } from '../lib/betting.js'
import { startHost } from '../lib/host-process.js'
import { forEachNumber, keyAt, type Load, type Measured, measureLoad, VALUE } from '../lib/load.js'
import { MemoryWatch } from '../lib/memory.js'

const TABLES = 10_000
const RESIDENT_MB_MAX = 400
const ids = Array.from({ length: TABLES }, (_, n) => `t-${n}`)

type Name = keyof ReturnType<typeof loadsOf>
type Round = Record<Name, Measured>

const bars: readonly { of: Name; to: Name; by: 'perSecond' | 'p50Ms'; bar: number }[] = [
  { of: 'entity: bet, 10,000 tables', to: 'plain put', by: 'perSecond', bar: 0.7 },
  { of: 'entity: bet, one table', to: 'plain put', by: 'perSecond', bar: 1 },
  { of: 'entity: bet, alone', to: 'plain put, alone', by: 'p50Ms', bar: 1.3 },
  { of: 'entity: query', to: 'stateless: bet, 10,000 tables', by: 'perSecond', bar: 10 },
]

await runCommand(
  {
    name: 'bench -- entities',
    about: 'Calls and queries of entities, beside plain puts and the same logic written statelessly; memory of a host.',
    settings: {
      rounds: { value: 3, min: 0, max: 20, about: 'rounds; 0: only memory' },
      seconds: { value: 2, min: 1, max: 3, about: 'seconds per row and round' },
      residents: { value: 100_000, min: 0, max: 100_000, about: 'entities of 1 KiB in one host; 0: only rates' },
      heap: { value: 0, min: 0, max: 4_096, about: '--max-old-space-size of that host; 0: as Node chooses' },
    },
    secondsMax: ({ rounds }) => 600 + rounds * 200,
  },
  async ({ rounds, seconds, residents, heap }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const missed = rounds === 0 ? [] : report(await measureRounds(db, scope, { rounds, seconds }))
    return residents === 0 ? missed : [...missed, ...(await measureMemory(db, scope, { count: residents, heap }))]
  },
)

function loadsOf(db: Holdfast, local: App, remote: App) {
  const many = (call: (id: string) => Promise<unknown>): Load => ({ callers: 512, call: (n) => call(ids[n % TABLES]!) })
  const alone = (call: Load['call']): Load => ({ callers: 1, call })
  const put = (n: number) => db.put(keyAt(n), VALUE, { codec: 'bytes' })
  return {
    'entity: bet, 10,000 tables': many((id) => local.entity(Table, id).bet(10)),
    'plain put': { callers: 512, call: put },
    'entity: bet, one table': many(() => local.entity(Table, 'hot').bet(10)),
    'stateless: bet, one table': many(() => tryBetStatelessly(db, 'hot', 10)),
    'stateless: bet, 10,000 tables': many((id) => tryBetStatelessly(db, id, 10)),
    'entity: query': many((id) => local.entity(Table, id).query('round')),
    'stateless: query': many((id) => lookStatelessly(db, id)),
    'entity in another process: bet, 10,000 tables': many((id) => remote.entity(Table, id).bet(10)),
    'entity in another process: query': many((id) => remote.entity(Table, id).query('round')),
    'entity in another process: bet, alone': alone(() => remote.entity(Table, ids[0]!).bet(10)),
    'stateless: bet, alone': alone(() => tryBetStatelessly(db, ids[0]!, 10)),
    'entity: bet, alone': alone(() => local.entity(Table, ids[0]!).bet(10)),
    'plain put, alone': alone(put),
  }
}

async function measureRounds(db: Holdfast, scope: Scope, { rounds, seconds }: { rounds: number; seconds: number }) {
  const local = await createApp(db, { name: 'local', modules: [Table] })
  scope.defer('the host', () => local.close())
  const loads = loadsOf(db, local, (await startHost(db, scope, { name: 'remote', runs: 'betting' })).app)
  const measured: Round[] = []
  while (measured.length < rounds) {
    const round: Partial<Round> = {}
    for (const [name, load] of Object.entries(loads)) {
      // All tables exist, and are in memory: the host's, or the cache of the nodes.
      if (name.endsWith('tables')) await forEachNumber(TABLES, load.call)
      round[name as Name] = await measureLoad(load, seconds)
    }
    process.stderr.write(`round ${measured.push(round as Round)} of ${rounds} done\n`)
  }
  return measured
}

/** Returns the bars that were missed. */
function report(rounds: readonly Round[]): string[] {
  const median = (of: (round: Round) => number) => rounds.map(of).sort((a, b) => a - b)[rounds.length >> 1]!
  const table = new Printed({
    head: ['512 callers, unless alone', 'per second', 'p50 ms', 'p99 ms'],
    style: { compact: true },
  })
  for (const name of (Object.keys(rounds[0]!) as Name[]).sort()) {
    table.push([name, ...(['perSecond', 'p50Ms', 'p99Ms'] as const).map((by) => median((round) => round[name][by]))])
  }
  console.log(table.toString())
  return bars.flatMap(({ of, to, by, bar }) => {
    const ratio = median((round) => round[of][by] / round[to][by])
    const [what, bound] = by === 'p50Ms' ? ['latency', 'at most'] : ['rate', 'at least']
    const line = `"${of}" has ${ratio.toFixed(2)} times the ${what} of "${to}" (bar: ${bound} ${bar})`
    console.log(line)
    return (by === 'p50Ms' ? ratio <= bar : ratio >= bar) ? [] : [line]
  })
}

async function measureMemory(
  db: Holdfast,
  scope: Scope,
  { count, heap }: { count: number; heap: number },
): Promise<string[]> {
  const { app, pid } = await startHost(db, scope, {
    name: 'memory',
    runs: 'betting',
    execArgv: heap === 0 ? [] : [`--max-old-space-size=${heap}`],
  })
  const memory = new MemoryWatch(() => [pid])
  scope.defer('the watch of memory', () => memory.stop())
  await forEachNumber(count, (n) => app.entity(Table, `t-${n}`).bet(10))
  await eventually(`the host has ${count} entities in memory`, 300_000, async () => {
    await forEachNumber(count, (n) => app.entity(Table, `t-${n}`).query('round'))
    const [host] = (await readAppRegistry(db, 'memory')).hosts.values()
    if (host?.activations !== count) throw new Error(`it has ${host?.activations}`)
    return true
  })
  const megabytes = Math.round(memory.take() / 1e6)
  const line = `a host with ${count} entities of 1 KiB took at most ${megabytes} MB (bar: under ${RESIDENT_MB_MAX})`
  console.log(line)
  return megabytes < RESIDENT_MB_MAX ? [] : [line]
}
