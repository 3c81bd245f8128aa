// npm run jepsen -- rot [--keys N]
import { runCommand } from '../runner/command.js'
import { BitRotRun } from '../runs/rot.js'
import { type BitRotCase, ROUNDS } from '../runs/rot-cases.js'
import { CaseQueue, runCases } from '../runs/rot-queue.js'
import { BitRotReport } from '../runs/rot-report.js'

const CORRUPTED_NODE = 1

await runCommand(
  {
    name: 'jepsen -- rot',
    about:
      'Corrupts each kind of file on a stopped node, then tables of a running node, then a different file on every ' +
      'node. Restarts the nodes and verifies all data each time.',
    settings: {
      keys: { value: 20_000, min: 1_000, max: 10_000_000, about: 'keys to write before the first case' },
      from: { value: 1, min: 1, max: 1_000, about: 'first stopped-node case to run' },
      cases: { value: 1_000, min: 0, max: 1_000, about: 'maximum number of stopped-node cases' },
      running: { value: 3, min: 0, max: 100, about: 'repetitions of each running-node case' },
      all: { value: ROUNDS.length, min: 0, max: 100, about: 'rounds that corrupt all nodes together' },
      lanes: { value: 2, min: 1, max: 16, about: 'concurrent clusters' },
    },
    // On an idle machine one case takes four seconds.
    secondsMax: ({ cases, running, all, keys }) => (Math.min(cases, 100) + 2 * running + all) * (60 + keys / 5_000),
  },
  async ({ keys, from, cases: casesMax, running, all, lanes }, scope) => {
    const report = new BitRotReport()
    const queue = new CaseQueue(CORRUPTED_NODE)
    const first = await BitRotRun.create({ scope, keys })
    const cases = (await first.cases(CORRUPTED_NODE)).slice(from - 1, from - 1 + casesMax)
    for (const each of cases)
      queue.add((run) => run.corruptStoppedNode(CORRUPTED_NODE, each), needsThoroughCheck(each, cases))
    for (let n = 0; n < running; n++) {
      queue.add((run) => run.truncateWhileRunning(CORRUPTED_NODE))
      queue.add((run) => run.flipBitWhileRunning(CORRUPTED_NODE))
    }
    for (let round = 0; round < all; round++) queue.add((run) => run.corruptAllNodes(round), true)
    const others = Array.from({ length: lanes - 1 }, () => BitRotRun.create({ scope, keys }))
    await Promise.all([first, ...others].map(async (run) => runCases(await run, queue, report, { scope, keys })))
    report.print()
    return report.violations
  },
)

/**
 * Whether a case gets the expensive check, which makes the corrupted node the leader. That applies to corruption in the
 * middle of the WAL, and to the last case of each kind of file.
 */
function needsThoroughCheck(each: BitRotCase, cases: readonly BitRotCase[]): boolean {
  const isInWal = each.kind === 'WAL segment' && each.mode === 'middle'
  return isInWal || cases.findLast(({ kind }) => kind === each.kind) === each
}
