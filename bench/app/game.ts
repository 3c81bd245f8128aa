// npm run bench -- game [--tables N] [--seconds N] [--think N] [--faults host-kill,node-cut,…]
// The card game of examples/cards on three nodes and three hosts, while one after the other of them fails.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { runCommand, type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { type Fault, faults, Stage } from '../lib/game/stage.js'
import type { AuditorReport, Period, PlayersData, PlayersReport } from '../lib/game/types.js'

const HOST_PAUSE_MS_MAX = 2_000
const VIOLATIONS_SHOWN = 50

await runCommand(
  {
    name: 'bench -- game',
    about:
      'Bots play cards while hosts and leading nodes fail. Checks chips, bets and turns, and prints how long tables pause.',
    settings: {
      tables: { value: 2_000, min: 1, max: 10_000, about: 'tables, each with three bots' },
      seconds: { value: 600, min: 1, max: 3_000, about: 'time in which faults begin' },
      think: { value: 5_000, min: 10, max: 10_000, about: 'mean milliseconds before a move' },
      faults: { value: Object.keys(faults).join(), about: 'kinds of faults, taken in turn' },
    },
    secondsMax: ({ seconds }) => 600 + 2 * seconds,
  },
  async ({ tables, seconds, think, faults: named }, scope) => {
    const chosen = named.split(',').map((name) => {
      if (Object.hasOwn(faults, name)) return name as Fault
      throw new UsageError(`--faults: expected some of ${Object.keys(faults).join(', ')}, got ${name}`)
    })
    const stage = await Stage.start(scope)
    const { endpoints } = stage.cluster
    const auditor = startThread(scope, 'auditor', endpoints)
    await once(auditor, 'message')
    const players = startThread(scope, 'players', { endpoints, tables, thinkMs: think } satisfies PlayersData)
    await ask(players, 'period')
    console.log(`${tables} tables are playing`)
    const pauses = await strike(stage, players, chosen, seconds)
    const played = await ask<PlayersReport>(players, 'end')
    const audited = await ask<AuditorReport>(auditor, 'end')
    printPauses(pauses)
    console.log(`\n${played.bets} acknowledged bets compared with the logs; ${audited.commits} commits`)
    console.log(`${audited.chips} chips counted at ${audited.looks} looks, ${audited.inTransit} with some in messages`)
    const tooLong = [...pauses]
      .filter(([fault, all]) => fault.startsWith('host') && Math.max(...all) > HOST_PAUSE_MS_MAX)
      .map(([fault]) => `${fault}: a table paused for more than ${HOST_PAUSE_MS_MAX} ms`)
    return [played.violations, audited.violations, stage.unexpectedExits, tooLong].flatMap((all) =>
      all.slice(0, VIOLATIONS_SHOWN),
    )
  },
)

/** Returns the longest pause of any table for each fault, including the return of its victim. */
async function strike(stage: Stage, players: Worker, chosen: readonly Fault[], seconds: number) {
  const pauses = new Map<Fault, number[]>()
  const startMs = performance.now()
  for (let count = 0; performance.now() - startMs < seconds * 1_000; count++) {
    const fault = chosen[count % chosen.length]!
    await faults[fault](stage)
    // The others have to notice that it is back.
    await sleep(1_000)
    const { longestMs, movesPerSecond } = await ask<Period>(players, 'period')
    pauses.set(fault, [...(pauses.get(fault) ?? []), longestMs])
    const time = ((performance.now() - startMs) / 1_000).toFixed(0).padStart(4)
    console.log(`${time} s  ${fault.padEnd(10)} longest pause ${longestMs} ms, ${movesPerSecond} moves/s`)
  }
  return pauses
}

function printPauses(pauses: ReadonlyMap<Fault, number[]>): void {
  console.log('\n| fault | times | longest pause of any table, ms | median over the times |\n|---|---|---|---|')
  for (const [fault, all] of pauses) {
    const sorted = all.toSorted((a, b) => a - b)
    console.log(`| ${fault} | ${all.length} | ${sorted.at(-1)} | ${sorted[all.length >> 1]} |`)
  }
}

/** This thread carries the proxies, so any work in it would delay the whole network. */
function startThread(scope: Scope, name: string, workerData: unknown): Worker {
  const worker = new Worker(new URL(`../lib/game/${name}.js`, import.meta.url), { workerData })
  scope.defer(name, () => worker.terminate())
  return worker
}

async function ask<T>(worker: Worker, question: 'period' | 'end'): Promise<T> {
  worker.postMessage(question)
  return (await once(worker, 'message'))[0] as T
}
