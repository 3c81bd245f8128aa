// Offers load at a fixed rate, as real visitors do. The callers of the other benchmarks slow down with the server.
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand, Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { Invoice, mapping, steps } from '../lib/apps/load.js'
import { measureLoad } from '../lib/load.js'
import { type Deployment, deployApp } from '../lib/overload/deployment.js'
import { reconnectCrowd, type Visit, type VisitKind, Visitors } from '../lib/overload/visitors.js'
import { printTable } from '../lib/report.js'

const CAPACITY_SECONDS = 4
const RECOVERY_MS = 2_000
const DEPLOY_ROW_SECONDS = 2
const HEADINGS = ['offered', 'goodput', 'calls', 'refused', 'failed', 'p50 ms', 'p99 ms', 'p99 ms, with refusals']

interface Trial extends Deployment {
  readonly visitors: Visitors
  /** In calls per second. */
  readonly capacity: number
  readonly items: number
  readonly seconds: number
}

/** Prepares a batch, and returns a function that runs it to its end. */
type Batch = (trial: Trial, ids: string[]) => Promise<() => Promise<unknown>>

const timers: Batch = async ({ app, capacity }, ids) => {
  // Setting a timer takes less than half the time of a visit.
  const dueMs = app.nowMs() + 2_000 + (500 * ids.length) / capacity
  await inGroups(ids, (id) => app.entity(Invoice, id).billAt(dueMs))
  if (app.nowMs() > dueMs) throw new Error('the timers fell due before all were set; use a quieter machine')
  await sleep(dueMs - app.nowMs())
  // A query would fire its entity's timer, whereas `stateAt` only reads the store.
  const untilBilled = async (id: string) => {
    while (!(await app.entity(Invoice, id).stateAt()).state.isBilled) await sleep(200)
  }
  return () => inSample(ids, untilBilled)
}

const runs: Batch =
  async ({ app, url }, ids) =>
  async () => {
    const response = await fetch(url, { method: 'POST', body: JSON.stringify(ids) })
    if (!response.ok) throw new Error(`the runs were not started: ${await response.text()}`)
    await inSample(ids, (id) => app.getRun(steps, id).result({ timeout: '5m' }))
  }

const map: Batch =
  async ({ app }, ids) =>
  async () =>
    (await app.start(mapping, ids.length)).result({ timeout: '5m' })

const CASES: Readonly<Record<string, (trial: Trial) => Promise<void>>> = {
  timers: (trial) => measureBatch(trial, timers, 0.3),
  runs: (trial) => measureBatch(trial, runs, 0.1),
  map: (trial) => measureBatch(trial, map, 0.3),
  sockets: measureSurges,
  http: measureSurges,
  'awaited-sockets': measureSurges,
  'awaited-http': measureSurges,
  'awaited-route': measureSurges,
  deploy: measureDeploy,
  crowd: measureCrowd,
}

/** The other cases call an entity over HTTP. */
const VISITS: Readonly<Record<string, VisitKind>> = {
  sockets: 'call over sockets',
  'awaited-sockets': 'run over sockets',
  'awaited-http': 'run over http',
  'awaited-route': 'run over route',
}

await runCommand(
  {
    name: 'bench -- load',
    about:
      'Measures what visitors get during batches and deploys, beyond the capacity, and after a crash. Needs Linux and two cores.',
    settings: {
      only: { value: Object.keys(CASES).join(), about: 'the cases to measure' },
      scaled: 'use the default scaling instead of one host',
      'warm-up': { value: 5_000, min: 100, max: 100_000, about: 'calls before the capacity is measured' },
      items: { value: 6_000, min: 100, max: 10_000, about: 'size of a batch; the crowd has half as many pages' },
      seconds: { value: 24, min: 2, max: 120, about: 'duration of the highest surge; the others take a quarter' },
    },
    secondsMax: ({ seconds }) => 1_800 + 4 * seconds,
  },
  async ({ only, scaled, items, seconds, 'warm-up': warmUpCalls }, outer) => {
    const names = only.split(',')
    if (!names.every((name) => name in CASES))
      throw new UsageError(`--only: expected some of ${Object.keys(CASES).join()}`)
    for (const name of names) {
      const scope = new Scope()
      outer.defer(name, () => scope.close())
      const deployment = await deployApp({ module: 'load', isScaled: scaled }, scope)
      const visitors = new Visitors(deployment.url, VISITS[name] ?? 'call over http')
      scope.defer('the visitors', () => visitors.close())
      const { perSecond: capacity, coldPerSecond } = await measureLoad(visitors.waitingCallers, {
        warmUpCalls,
        seconds: CAPACITY_SECONDS,
      })
      const capacities = `${capacity} calls/s (cold: ${coldPerSecond})`
      console.log(`${name}: offered load and goodput are multiples of the capacity, ${capacities}`)
      await CASES[name]!({ ...deployment, visitors, capacity, items, seconds })
      console.log(`hosts at the end: ${deployment.hostPids().length}`)
      await visitors.verify(deployment.app)
      const lost = (await deployment.countEndedHosts()) - (name === 'crowd' || name === 'deploy' ? 1 : 0)
      if (lost > 0) throw new Error(`${lost} hosts have ended under the load`)
      await scope.close()
    }
    return null
  },
)

async function measureBatch(trial: Trial, batch: Batch, load: number): Promise<void> {
  const prepare = (prefix: string) =>
    batch(
      trial,
      Array.from({ length: trial.items }, (_, at) => `${prefix}-${at}`),
    )
  const duration = timeSeconds(await prepare('visited'))
  const visits = await Promise.all(await trial.visitors.offer(load * trial.capacity, duration))
  const aloneSeconds = await timeSeconds(await prepare('alone'))
  printTable([...HEADINGS, 'batch, s', 'alone, s'], [[...rowOf(load, visits), await duration, aloneSeconds]])
}

async function measureSurges({ visitors, capacity, seconds }: Trial): Promise<void> {
  const offer = (load: number, ms: number) => visitors.offer(load * capacity, sleep(ms))
  const rows = []
  for (const load of [0.5, 1, 2]) rows.push(['', ...rowOf(load, await Promise.all(await offer(load, 250 * seconds)))])
  const surge = await offer(3, 1_000 * seconds)
  const recovery = await offer(0.3, RECOVERY_MS)
  const after = await offer(0.3, RECOVERY_MS)
  await Promise.all(recovery)
  rows.push(['', ...rowOf(3, await Promise.all(surge))], ['2 s later', ...rowOf(0.3, await Promise.all(after))])
  printTable(['', ...HEADINGS], rows)
}

/** Deploys under half the capacity, and prints a row for every few seconds from then on. */
async function measureDeploy({ visitors, capacity, redeploy, seconds }: Trial): Promise<void> {
  const load = 0.5
  const visits = await Promise.all(
    await visitors.offer(load * capacity, Promise.all([redeploy(), sleep(1_000 * seconds)])),
  )
  const visitsPerRow = Math.ceil(DEPLOY_ROW_SECONDS * load * capacity)
  const rows = Array.from({ length: Math.ceil(visits.length / visitsPerRow) }, (_, row) => [
    row * DEPLOY_ROW_SECONDS,
    ...rowOf(load, visits.slice(row * visitsPerRow, (row + 1) * visitsPerRow)),
  ])
  printTable(['from second', ...HEADINGS], [...rows, ['all', ...rowOf(load, visits)]])
}

async function measureCrowd({ url, items, hostPids }: Trial): Promise<void> {
  const pages = Math.floor(items / 2)
  const { backAfterMs, handshakes } = await reconnectCrowd(url, pages, () => process.kill(hostPids()[0]!, 'SIGKILL'))
  printTable(
    ['pages', 'handshakes', '1 % back, ms', '50 % back, ms', '99 % back, ms'],
    [[pages, handshakes, ...[1, 50, 99].map((rank) => percentile(backAfterMs, rank))]],
  )
}

function rowOf(load: number, visits: readonly Visit[]): (string | number)[] {
  const latenciesOf = (wanted: Visit['outcome']) =>
    visits.filter(({ outcome }) => outcome === wanted).map(({ latencyMs }) => latencyMs)
  const answered = latenciesOf('answered')
  const all = visits.map(({ latencyMs }) => latencyMs)
  const goodput = (load * answered.length) / visits.length
  const counts = [visits.length, latenciesOf('refused').length, latenciesOf('failed').length]
  return [load, goodput.toFixed(2), ...counts, percentile(answered, 50), percentile(answered, 99), percentile(all, 99)]
}

function percentile(values: readonly number[], rank: number): number {
  return Math.round(values.toSorted((a, b) => a - b)[Math.floor((rank * values.length) / 100)] ?? Number.NaN)
}

async function timeSeconds(action: () => Promise<unknown>): Promise<string> {
  const startMs = performance.now()
  await action()
  return ((performance.now() - startMs) / 1_000).toFixed(1)
}

async function inGroups(ids: readonly string[], action: (id: string) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < ids.length; at += 200) await Promise.all(ids.slice(at, at + 200).map(action))
}

/** Waits for one item in a hundred, including the last. Asking for all would be a load of its own. */
async function inSample(ids: readonly string[], action: (id: string) => Promise<unknown>): Promise<void> {
  for (let at = (ids.length - 1) % 100; at < ids.length; at += 100) await action(ids[at]!)
}
