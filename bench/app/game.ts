// Runs the card game of examples/cards on three nodes and three hosts, injecting one fault at a time. One worker thread
// runs the bots, and another checks that no chips are created or lost.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { runCommand, type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { type Fault, faults, GameHarness } from '../lib/game/harness.js'
import type { AuditorReport, PeriodStats, PlayersOptions, PlayersReport } from '../lib/game/types.js'
import { median, printTable } from '../lib/report.js'

const VIOLATIONS_SHOWN = 50

await runCommand(
  {
    name: 'bench -- game',
    about: 'Measures how long card tables pause when hosts and leaders fail, and checks all chips, bets and turns.',
    settings: {
      tables: { value: 2_000, min: 1, max: 10_000, about: 'tables, each with three bots' },
      seconds: { value: 600, min: 1, max: 3_000, about: 'how long to keep injecting faults' },
      'think-ms': { value: 5_000, min: 10, max: 10_000, about: 'mean think time of a bot before each move' },
      faults: { value: Object.keys(faults).join(), about: 'faults to inject, round-robin' },
    },
    secondsMax: ({ seconds }) => 600 + 2 * seconds,
  },
  async ({ tables, seconds, 'think-ms': thinkMs, faults: faultNames }, scope) => {
    const chosen = faultNames.split(',').map((name) => {
      if (Object.hasOwn(faults, name)) return name as Fault
      throw new UsageError(`--faults: expected some of ${Object.keys(faults).join(', ')}, got ${name}`)
    })
    const harness = await GameHarness.start(scope)
    const { endpoints } = harness.cluster
    const auditor = startThread(scope, 'auditor', endpoints)
    await once(auditor, 'message')
    const players = startThread(scope, 'players', { endpoints, tables, thinkMs } satisfies PlayersOptions)
    await callWorker(players, 'stats')
    console.log(`${tables} tables are playing`)
    const pauses = await injectFaults(harness, players, chosen, seconds)
    const playersReport = await callWorker<PlayersReport>(players, 'end')
    const auditorReport = await callWorker<AuditorReport>(auditor, 'end')
    printPauses(pauses)
    console.log(`\nchecked ${playersReport.bets} acknowledged bets and ${auditorReport.commits} commits`)
    console.log(
      `counted ${auditorReport.chips} chips ${auditorReport.checks} times (${auditorReport.inTransit} with chips in transit)`,
    )
    return [playersReport.violations, auditorReport.violations, harness.unexpectedExits].flatMap((violations) =>
      violations.slice(0, VIOLATIONS_SHOWN),
    )
  },
)

/**
 * Injects faults for `seconds`. Returns, for each injection, the longest pause of any table during the fault and
 * recovery.
 */
async function injectFaults(harness: GameHarness, players: Worker, chosen: readonly Fault[], seconds: number) {
  const pauses = new Map<Fault, number[]>()
  const startMs = performance.now()
  for (let count = 0; performance.now() - startMs < seconds * 1_000; count++) {
    const fault = chosen[count % chosen.length]!
    await faults[fault](harness)
    // Give the other processes time to notice that the victim is back.
    await sleep(1_000)
    const { longestPauseMs, movesPerSecond } = await callWorker<PeriodStats>(players, 'stats')
    pauses.set(fault, [...(pauses.get(fault) ?? []), longestPauseMs])
    const time = ((performance.now() - startMs) / 1_000).toFixed(0).padStart(4)
    console.log(`${time} s  ${fault.padEnd(10)} longest pause ${longestPauseMs} ms, ${movesPerSecond} moves/s`)
  }
  return pauses
}

function printPauses(pauses: ReadonlyMap<Fault, number[]>): void {
  printTable(
    ['fault', 'injections', 'median pause ms', 'max pause ms'],
    [...pauses].map(([fault, pausesMs]) => [fault, pausesMs.length, median(pausesMs), Math.max(...pausesMs)]),
  )
}

/**
 * Starts a worker thread. The main thread runs the network proxies, so any other work there would delay all traffic.
 */
function startThread(scope: Scope, name: string, workerData: unknown): Worker {
  const worker = new Worker(new URL(`../lib/game/${name}.js`, import.meta.url), { workerData })
  scope.defer(name, () => worker.terminate())
  return worker
}

/** Sends a request to a worker thread and waits for its response. */
async function callWorker<T>(worker: Worker, request: 'stats' | 'end'): Promise<T> {
  worker.postMessage(request)
  return (await once(worker, 'message'))[0] as T
}
