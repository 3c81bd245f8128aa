/**
 * Reads the counters of the hosts and runners of each app, and keeps their history.
 *
 * A console cannot connect to a runner, so a runner reports the visitors that it has turned away in its heartbeat.
 */

import { keys } from '../../../app/model/entity/rows.js'
import { coalesced } from '../../../app/runtime/base/timing.js'
import { readApps, readHosts } from '../../../app/runtime/storage/inspect/lists.js'
import { encodeKey } from '../../../client/data/keys.js'
import type { Holdfast } from '../../../client/types.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { permissionsOf } from '../../deploy/health.js'
import { runsApp } from '../../deploy/rows.js'
import { asSeenBy, type ReportedRunner } from '../../deploy/runner-registry.js'
import { readVersionedRows } from '../../deploy/spec.js'
import { readLiveRegistrations } from '../../deploy/status.js'
import type { ConsolePorts } from '../ports.js'
import { withReadBudget } from '../read-budget.js'
import { Counts } from './counts.js'
import { ActivityHistory, HISTORY_MS, NO_HOST, type Reading, type Report } from './history.js'

const CONCURRENT_APPS = 16
const QUEUES_MAX = 500

/** It knows nothing of users. `ConsoleRequest.activity` decides who may see a history. */
export class ActivityMonitor {
  /** Reads each app that the console's own user may inspect. */
  readonly readAll = coalesced(() => this.#readAll())
  readonly #ports: ConsolePorts
  readonly #histories = new Map<string, ActivityHistory>()
  /** The readings in progress, by app. With one at a time, they reach a history in order. */
  readonly #pending = new Map<string, Promise<void>>()
  #listing: { readonly atMs: number; readonly apps: ReadonlySet<string> } | undefined

  constructor(ports: ConsolePorts) {
    this.#ports = ports
  }

  historyOf(app: string): ActivityHistory {
    return this.#histories.get(app) ?? new ActivityHistory()
  }

  async #readAll(): Promise<void> {
    const { db } = this.#ports
    const atMs = Date.now()
    for (const app of this.#histories.keys()) if (atMs - this.#readAtMs(app) > HISTORY_MS) this.#histories.delete(app)
    const permissions = await permissionsOf(db)
    if (!permissions.allowsKey('read', encodeKey(keys.apps('')))) return
    const all = new Set(await readApps(withReadBudget(db)))
    // The name of a deleted app may be given to another.
    for (const app of this.#histories.keys()) if (!all.has(app)) this.#histories.delete(app)
    const apps = [...all].filter((app) => permissions.allowsApp('inspect', app, '*'))
    const runners = apps.length === 0 ? [] : await readLiveRegistrations(withReadBudget(db), apps, Date.now())
    const readNext = async () => {
      for (let app = apps.pop(); app !== undefined; app = apps.pop()) {
        // If a page has had the app read meanwhile, the counts in `runners` would seem to have fallen.
        if (this.#readAtMs(app) < atMs) await this.#read(app, db, runners)
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_APPS }, readNext))
    this.#listing = { atMs, apps: all }
  }

  /**
   * Reads an app with a user's client, unless its latest reading is younger than `ageMsMax`. So a console that may not
   * inspect the app has a history too, while somebody is looking.
   */
  async refresh(app: string, db: Holdfast, ageMsMax: number): Promise<void> {
    if (Date.now() - this.#readAtMs(app) > ageMsMax) await this.#read(app, db)
  }

  #readAtMs(app: string): number {
    return this.#histories.get(app)?.latest?.atMs ?? 0
  }

  #read(app: string, db: Holdfast, runners?: readonly ReportedRunner[]): Promise<void> {
    return this.#pending.getOrInsertComputed(app, () =>
      readApp({ ...this.#ports, db }, app, runners)
        .then((reading) => this.#add(app, reading))
        // The history has a gap then, and the app's page says how old its figures are.
        .catch(() => {})
        .finally(() => this.#pending.delete(app)),
    )
  }

  #add(app: string, reading: Reading): void {
    const absentAtMs = this.#listing?.apps.has(app) ? undefined : this.#listing?.atMs
    this.#histories.getOrInsertComputed(app, () => new ActivityHistory(absentAtMs)).add(reading)
  }
}

async function readApp(ports: ConsolePorts, app: string, known?: readonly ReportedRunner[]): Promise<Reading> {
  const db = withReadBudget(ports.db)
  const [listed, { spec, plan, specVersion }, allRunners] = await Promise.all([
    readHosts(db, [app], Date.now()),
    readVersionedRows({ db, app }),
    known ?? readLiveRegistrations(db, [app], Date.now()),
  ])
  const hasHosts = listed.some(({ up }) => up)
  const answers = hasHosts ? await askHosts(ports, app) : []
  const atMs = Date.now()
  const runners = allRunners.filter((runner) => runsApp(runner, app))
  const hosts = answers.filter((answer) => 'operations' in answer)
  const queued = hosts.flatMap(({ queuedSince }) => queuedSince).slice(0, QUEUES_MAX)
  const running = hosts.flatMap(({ longestRunning }) => longestRunning).slice(0, QUEUES_MAX)
  const couldRun = spec.release !== null && !spec.isStopped && runners.length > 0
  // An automatic rollback changes only the plan.
  const changedAtMs = Math.max(versionMs(specVersion as Version), plan.failure?.at ?? 0)
  const isCrashing = plan.crashes.some(({ hasRecovered }) => !hasRecovered)
  return {
    atMs,
    hosts: hosts.map(({ host, uptimeMs, operations }) => ({ source: `host ${host}`, uptimeMs, operations })),
    silentHosts: answers
      .filter((answer) => 'error' in answer)
      .map(({ host, error }) => ({ source: `host ${host}`, reason: error.message })),
    runners: runners.map((runner) => reportOfRunner(asSeenBy(app, runner), app, atMs)),
    // Of several entries for a task, a map keeps the last, which is the oldest.
    queuedSince: new Map(queued.sort((a, b) => b.sinceMs - a.sinceMs).map(({ task, sinceMs }) => [task, sinceMs])),
    longestRunning: new Map(running.sort((a, b) => a.elapsedMs - b.elapsedMs).map((each) => [each.task, each])),
    deployment: specVersion === 0 ? null : { generation: spec.generation, release: spec.release, changedAtMs },
    isAsleep: couldRun && !hasHosts && !isCrashing && plan.hosts.length + plan.unplaced === 0,
  }
}

/** Connects only for this question, because an open client of an app polls the store every second. */
async function askHosts({ db, open }: ConsolePorts, name: string) {
  // A console starts without the runtime of apps.
  const { readOperationsOf } = await import('../../../app/runtime/host/app.js')
  await using app = await open(name, db)
  return await readOperationsOf(app)
}

function reportOfRunner({ name, joinedAt = 0, unserved = [] }: ReportedRunner, app: string, nowMs: number): Report {
  const { outcomes, buckets } = new Counts()
  const operations = unserved
    .filter((each) => each.app === app)
    .map(({ failed, refused }) => ({ ...NO_HOST, outcomes: { ...outcomes, failed, refused }, buckets }))
  return { source: `runner ${name}`, uptimeMs: nowMs - joinedAt, operations }
}
