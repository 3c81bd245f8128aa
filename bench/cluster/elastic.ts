// npm run bench -- elastic [--mib N] [--ranges N] [--load N] [--seconds N] [--split-every N] [--snapshot-mib N]
// The load is suspended for the export after each step: beside it, that takes five times as long on two cores. What is
// moved includes ten minutes of history, so each step is compared with what the nodes that came or went have on their disks.
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, runCommand } from '../../jepsen-like-tests/runner/command.js'
import { differingDigests } from '../../jepsen-like-tests/cluster/health.js'
import type { Holdfast } from '../../src/client/index.js'
import { ElasticCluster } from '../lib/elastic-cluster.js'
import { hashOfExport } from '../lib/exports.js'
import { measureLoad } from '../lib/load.js'
import { Latencies, MiB, Rows, SteadyLoad, startFilled } from '../lib/steady.js'

const PAUSE_MS_MAX = 2_000
const DEAD_AFTER_MS = 10_000
const CALLERS = 64
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

/** Each resolves with the bytes that it had to move at least. */
const STEPS: Readonly<Record<string, (cluster: ElasticCluster) => Promise<number>>> = {
  async 'two nodes join'(cluster) {
    const joined = [await cluster.join(), await cluster.join()]
    await cluster.settled()
    return cluster.bytesOn(joined)
  },
  'the first node is decommissioned': (cluster) => cluster.decommission(1),
  async 'the second is killed, and a sixth joins'(cluster) {
    const bytes = await cluster.bytesOn([2])
    await cluster.kill(2)
    await cluster.join()
    await cluster.settled()
    return bytes
  },
  'the third is decommissioned': (cluster) => cluster.decommission(3),
}

await runCommand(
  {
    name: 'bench -- elastic',
    about: 'Three nodes grow to five, and end as three others, under steady puts and gets and while ranges split.',
    settings: {
      mib: { value: 1_024, min: 8, max: 65_536, about: 'data in MiB' },
      ranges: { value: 64, min: 4, max: 512, about: 'ranges at the start' },
      load: {
        value: 40,
        min: 1,
        max: 100,
        about: `percent of the calls that ${CALLERS} callers get through at the start`,
      },
      seconds: {
        value: 20,
        min: 1,
        max: 600,
        about: 'for how long that is measured, and the latency before, between and after the steps',
      },
      'split-every': { value: 10, min: 1, max: 600, about: 'seconds between two splits' },
      'snapshot-mib': { value: '', about: 'this flag of the nodes' },
    },
    secondsMax: ({ mib, seconds }) => 900 + 7 * seconds + 8 * mib,
  },
  async ({ mib, ranges, load: percent, seconds, 'split-every': splitEvery, 'snapshot-mib': pace }, scope) => {
    const rows = new Rows(mib)
    const { db, ...first } = await startFilled(scope, { rows, ranges, pace })
    const cluster = new ElasticCluster({ ...first, db, scope })
    await db.cluster.configure({ deadAfter: DEAD_AFTER_MS }, { timeout: 60_000 })
    const exported = await hashOfExport(cluster)
    await cluster.settled()
    const most = (await measureLoad({ callers: CALLERS, call: () => rows.call(db) }, seconds)).perSecond
    const rate = Math.ceil((most * percent) / 100)
    console.log(
      `${mib} MiB in ${ranges} ranges, export ${exported.sha256.slice(0, 12)}; ${rate} of ${most} calls a second`,
    )

    const violations: string[] = []
    const load = new SteadyLoad(rate, () => rows.call(db))
    scope.defer('load', () => load.stop())
    const stopSplits = keepSplitting(db, { rows, everyMs: 1_000 * splitEvery, violations })
    scope.defer('splits', stopSplits)
    console.log(`before: ${await load.during(() => sleep(1_000 * seconds))}`)
    const during = new Latencies()
    let leastBytes = 0
    for (const [name, step] of Object.entries(STEPS)) {
      const [beganMs, movedBefore, leastBefore] = [performance.now(), await cluster.movedBytes(), leastBytes]
      const latencies = await load.during(async () => {
        leastBytes += await step(cluster)
      })
      during.addAll(latencies)
      const moved = against((await cluster.movedBytes()) - movedBefore, leastBytes - leastBefore)
      console.log(`${name}: ${Math.round((performance.now() - beganMs) / 1_000)} s, ${moved}; ${latencies}`)
      const { sha256 } = await load.without(() => hashOfExport(cluster))
      console.log(`  export ${sha256.slice(0, 12)}, ${(await db.cluster.ranges()).length - 1} ranges`)
      if (sha256 !== exported.sha256) violations.push(`the export differs after ${name}`)
      violations.push(...(await differingDigests(db)))
      // The next step is to meet a steady load, not one that has just begun. These calls count for the bar, too.
      console.log(`  load resumed: ${await load.during(() => sleep(1_000 * seconds))}`)
    }
    console.log(`during: ${during}`)
    console.log(`after: ${await load.during(() => sleep(1_000 * seconds))}`)
    stopSplits()
    violations.push(...(await load.stop()))
    console.log(
      `${against(await cluster.movedBytes(), leastBytes)}; three copies of the values alone are ${3 * mib} MiB`,
    )
    const pause = `the longest call took ${Math.round(load.all.at(100))} ms (bar ${PAUSE_MS_MAX})`
    console.log(pause)
    return load.all.at(100) < PAUSE_MS_MAX ? violations : [...violations, pause]
  },
)

function against(movedBytes: number, leastBytes: number): string {
  return `${Math.round(movedBytes / MiB)} MiB moved for at least ${Math.round(leastBytes / MiB)}`
}

/** At ever new keys, spread evenly. Returns the function that stops it. */
function keepSplitting(
  db: Holdfast,
  { rows, everyMs, violations }: { rows: Rows; everyMs: number; violations: string[] },
): () => void {
  let splits = 0
  const timer = setInterval(() => {
    const key = `${rows.keyAt((++splits * GOLDEN_RATIO) % 1)} ${splits}`
    db.cluster.split(key).catch((error: unknown) => violations.push(`a split failed: ${messageOf(error)}`))
  }, everyMs)
  return () => clearInterval(timer)
}
