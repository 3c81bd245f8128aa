// Measures what it costs to replay all open runs, before a deploy and in the background.

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import type { RunCounts } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { replayOpenRuns } from '../../../src/platform/deploy/replay-check.js'
import { DISCOUNT_EVERY } from '../apps/subscriptions.js'
import { definitions as renamed } from '../apps/subscriptions-renamed.js'
import { startHost } from '../host-process.js'
import { forEachConcurrently } from '../load.js'
import { cpuSeconds } from '../process-stats.js'
import { printTable } from '../report.js'

const APP = 'billing'

/** Renames a step that few of `count` open runs have passed. Returns violations unless exactly those are found. */
export async function measureDeployCheck(
  db: Holdfast,
  scope: Scope,
  { count, nodePids }: { count: number; nodePids: readonly number[] },
): Promise<string[]> {
  const first = await startHost(db, scope, { name: APP, module: 'subscriptions' })
  await forEachConcurrently(count, async (customer) => {
    const run = await first.app.start('subscription', customer)
    while ((await run.query('months')) !== 3) await sleep(500)
  })
  process.stderr.write(`${count} runs are open\n`)
  first.child.kill('SIGKILL')
  await once(first.child, 'exit')

  const nodeSeconds = () => nodePids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
  /** `replay` returns how many runs it has replayed, and how many of them have diverged. */
  const measure = async (pid: number, replay: () => Promise<readonly [replayed: number, diverged: number]>) => {
    const before = { ms: performance.now(), own: cpuSeconds(pid), nodes: nodeSeconds() }
    const [replayed, diverged] = await replay()
    const perRun = (seconds: number) => Math.round((1e6 * seconds) / replayed)
    const seconds = Math.round((performance.now() - before.ms) / 1_000)
    return [replayed, diverged, seconds, perRun(cpuSeconds(pid) - before.own), perRun(nodeSeconds() - before.nodes)]
  }
  const beforeDeploy = await measure(process.pid, async () => {
    const { checked, diverged, unlisted = 0 } = await replayOpenRuns({ db, app: APP, clock: realClock }, renamed, 'all')
    return [checked, diverged.length + unlisted]
  })
  process.stderr.write(`${beforeDeploy[0]} runs were replayed before the deploy\n`)
  const second = await startHost(db, scope, { name: APP, module: 'subscriptions-renamed' })
  const inBackground = await measure(second.pid, async () => {
    const { running, stuck, diverged } = await onceChecked(() =>
      second.app.listRuns({ workflow: 'subscription' }).counts(),
    )
    return [running + stuck, diverged]
  })
  printTable(
    [`${count} open runs`, 'replayed', 'diverged', 'seconds', 'CPU µs per run', "nodes' CPU µs per run"],
    [
      ['before the deploy', ...beforeDeploy],
      ['in the background', ...inBackground],
    ],
  )
  const [, found] = inBackground
  const expected = Math.ceil(count / DISCOUNT_EVERY)
  return found === expected ? [] : [`expected ${expected} diverged runs, got ${found}`]
}

async function onceChecked(readCounts: () => Promise<RunCounts>): Promise<RunCounts> {
  for (;;) {
    const counts = await readCounts()
    if (counts.unchecked === 0) return counts
    await sleep(500)
  }
}
