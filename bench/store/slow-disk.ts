// Measures the puts of bench/main.ts with a delay added to every sync, as on a network disk. A fast local disk hides how
// many syncs a write waits for, and how well concurrent writes share them.
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { callOf, fill, type Measurement, measureColdStart, WARM_UP_CALLS } from '../lib/load.js'
import { printTable, sendResults } from '../lib/report.js'
import { measureInRounds, type Workload } from '../lib/rounds.js'
import { SyncDelay } from '../lib/sync-delay/sync-delay.js'
import { parseSystems, systems } from '../lib/systems.js'

const CALLERS = [64, 1]

interface Row extends Measurement {
  readonly system: string
  readonly op: 'put'
  readonly concurrency: number
  readonly coldPerSecond?: number
}

export interface SlowDiskResults {
  readonly delayMs: number
  /** How many syncs a lone put waits for at most, by system. */
  readonly serialSyncs: Readonly<Record<string, number>>
  readonly rows: readonly Row[]
}

await runCommand(
  {
    name: 'bench -- slow-disk',
    about:
      'Measures puts with a delay added to every fsync and fdatasync, and fails if a system escapes the delay.\n' +
      'Needs Linux 5.19 and a C compiler.',
    settings: {
      systems: { value: 'holdfast', about: `systems to measure, from ${systems.map(({ name }) => name).join()}` },
      delay: { value: 1, min: 0, max: 20, about: 'milliseconds added to each sync' },
      rounds: { value: 7, min: 1, max: 50, about: 'number of rounds; medians are reported' },
      seconds: { value: 1, min: 1, max: 60, about: 'duration of each measurement' },
    },
    secondsMax: ({ rounds, seconds }) => systems.length * (240 + 4 * rounds * seconds),
  },
  async ({ systems: names, delay: delayMs, rounds, seconds }, scope) => {
    const delay = await SyncDelay.create(scope)
    const workloads: Workload[] = []
    const serialSyncs: Record<string, number> = {}
    for (const system of parseSystems(names)) {
      const { client, pids, stop } = await system.start(scope, { wrapper: delay.wrapper })
      scope.defer(system.name, stop)
      // This is the same warm-up as in bench/main.ts.
      await measureColdStart(client)
      await fill(client)
      const call = callOf(client, 'put')
      serialSyncs[system.name] = await delay.countSerialSyncs(system.name, call)
      workloads.push({ name: system.name, call, serverPids: pids })
    }

    await delay.set(delayMs)
    const rows: Row[] = []
    for (const concurrency of CALLERS) {
      const results = await measureInRounds(workloads, {
        concurrency,
        warmUpCalls: WARM_UP_CALLS.store,
        rounds,
        seconds,
      })
      for (const { name, perSecond, p50Ms, p99Ms, cold } of results)
        rows.push({ system: name, op: 'put', concurrency, perSecond, coldPerSecond: cold.perSecond, p50Ms, p99Ms })
    }
    printTable(
      ['system', 'concurrency', 'puts per second', 'cold', 'p50 ms', 'p99 ms'],
      rows.map((row) => [row.system, row.concurrency, row.perSecond, row.coldPerSecond ?? '', row.p50Ms, row.p99Ms]),
    )
    printTable(['system', 'syncs that a lone put waits for, at most'], Object.entries(serialSyncs))
    await sendResults<SlowDiskResults>({ delayMs, serialSyncs, rows })
    return null
  },
)
