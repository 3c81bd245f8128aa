import { deepStrictEqual, ok } from 'node:assert'
import type { Work } from '../../../../../bench/lib/apps/flux.js'
import type { App, Run } from '../../../../../src/app/index.js'
import { type SimulatedCluster, type SimulatedHost, simulate } from '../../../../../src/testing/index.js'
import { isFullVolume } from '../../../../support/volume.js'
import { upTo } from '../../entities/fixtures.js'

const TASK_MS = 20
/** Delays from the start of a task to the crash, chosen to hit while it runs or while its result is being stored. */
const KILL_AFTER_MS = [TASK_MS / 2, TASK_MS + 1, TASK_MS / 2, TASK_MS + 3]
const DOWN_MS = 100

export type Define = (work: Work) => object[]
type Script = (fixture: { app: App; cluster: SimulatedCluster; isFaultFree: boolean }) => Promise<Run[]>

/** Runs the script without faults and then with crashes. The runs that it returns must end with the same graphs. */
export async function withAndWithoutCrashes(define: Define, script: Script): Promise<void> {
  const faultFree = await runScript(define, script, { seed: 0, isFaultFree: true })
  for (const seed of upTo(isFullVolume ? 3 : 1)) {
    const { graphs, kills, repeated } = await runScript(define, script, { seed, isFaultFree: false })
    deepStrictEqual(graphs, faultFree.graphs)
    ok(
      kills > 0 && repeated > faultFree.repeated,
      `seed ${seed}: ${kills} leaders were killed, and ${repeated} attempts were repeated`,
    )
  }
}

/**
 * Runs the script once. With faults, each new task attempt crashes its host and the leader node, provided that the
 * previous victims have restarted.
 */
async function runScript(
  define: Define,
  script: Script,
  { seed, isFaultFree }: { seed: number; isFaultFree: boolean },
) {
  const cluster = simulate({ seed, nodes: 3 })
  const hosts: SimulatedHost[] = []
  const starts = new Map<string, number>()
  const sparedUntilMs = [0, 0]
  const counts = { kills: 0, repeated: 0 }
  let crashing: Promise<void> | null = null
  const crashAndRestart = async (host: SimulatedHost) => {
    await cluster.clock.sleep(KILL_AFTER_MS[counts.kills % KILL_AFTER_MS.length]!)
    host.crash()
    const node = cluster.crash('leader')
    ok(node !== null)
    counts.kills++
    await cluster.clock.sleep(DOWN_MS)
    cluster.restart(node)
    await host.restart()
    crashing = null
  }
  const workAt =
    (at: number): Work =>
    (context, ms) => {
      const name = `${context.idempotencyKey}/${context.attempt}`
      const start = (starts.get(name) ?? 0) + 1
      const nowMs = cluster.clock.nowMs()
      starts.set(name, start)
      // An attempt that keeps losing its host is stuck by design, so let it finish on its third start.
      if (start >= 3) sparedUntilMs[at] = Math.max(sparedUntilMs[at]!, nowMs + ms + DOWN_MS)
      if (start > 1) counts.repeated++
      else if (!isFaultFree && nowMs >= sparedUntilMs[at]!) crashing ??= crashAndRestart(hosts[at]!)
      return cluster.clock.sleep(Math.max(ms, TASK_MS))
    }
  const body = async () => {
    for (const at of [0, 1]) hosts.push(await cluster.host({ name: 'flux', modules: define(workAt(at)) }))
    const app = await cluster.app({ name: 'flux', timeout: 120_000 })
    const graphs = await Promise.all((await script({ app, cluster, isFaultFree })).map(finalNodes))
    await crashing
    return graphs
  }
  const graphs = await cluster.run(body, { timeout: 300_000 })
  await cluster.verify()
  return { graphs, ...counts }
}

/** Waits until the run is completed, and returns its nodes without their times. */
export async function finalNodes(run: Run) {
  await run.result()
  return (await run.describe()).steps.map(({ name, type, status, value, execution }) => ({
    name,
    type,
    status,
    value,
    execution,
  }))
}
