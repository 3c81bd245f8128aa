// npm run jepsen -- rot [--keys N]
import { runCommand } from '../runner/command.js'
import { RotRun } from '../runs/rot.js'
import { ROUNDS, type RotCase } from '../runs/rot-cases.js'
import { lane, WorkList } from '../runs/rot-lanes.js'
import { RotReport } from '../runs/rot-report.js'

const DAMAGED_NODE = 1

await runCommand(
  {
    name: 'jepsen -- rot',
    about:
      'Damages each kind of file of a stopped node (a flipped bit, half of the file) and tables of a running one; then a different kind on each ' +
      'node. Restarts the nodes and compares all reads.',
    settings: {
      keys: { value: 20_000, min: 1_000, max: 10_000_000, about: 'keys before the first damage' },
      from: { value: 1, min: 1, max: 1_000, about: 'number of the first damage of one node' },
      cases: { value: 1_000, min: 0, max: 1_000, about: 'largest number of damages of one stopped node' },
      running: { value: 3, min: 0, max: 100, about: 'damages of each kind in a running node' },
      all: { value: ROUNDS.length, min: 0, max: 100, about: 'damages of all nodes at once' },
      lanes: { value: 2, min: 1, max: 16, about: 'concurrent clusters' },
    },
    // On an idle machine one case takes four seconds.
    secondsMax: ({ cases, running, all, keys }) => (Math.min(cases, 100) + 2 * running + all) * (60 + keys / 5_000),
  },
  async ({ keys, from, cases: casesMax, running, all, lanes }, scope) => {
    const report = new RotReport()
    const work = new WorkList(DAMAGED_NODE)
    const first = await RotRun.begin({ scope, keys })
    const cases = (await first.cases(DAMAGED_NODE)).slice(from - 1, from - 1 + casesMax)
    for (const each of cases) work.add((run) => run.damageOne(DAMAGED_NODE, each), leadsAfter(each, cases))
    for (let n = 0; n < running; n++) {
      work.add((run) => run.cutRunning(DAMAGED_NODE))
      work.add((run) => run.flipRunning(DAMAGED_NODE))
    }
    for (let round = 0; round < all; round++) work.add((run) => run.damageRound(round), true)
    const others = Array.from({ length: lanes - 1 }, () => RotRun.begin({ scope, keys }))
    await Promise.all([first, ...others].map(async (run) => lane(await run, work, report, { scope, keys })))
    report.print()
    return report.violations
  },
)

/**
 * Whether to run the more expensive comparison, with the damaged node as the leader: for damage in the middle of the
 * log, and for the last case of each kind.
 */
function leadsAfter(each: RotCase, cases: readonly RotCase[]): boolean {
  const isInLog = each.kind === 'log segment' && each.place === 'middle'
  return isInLog || cases.findLast(({ kind }) => kind === each.kind) === each
}
