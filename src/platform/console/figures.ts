/** The figures behind the charts, and their recent history. */

import { keys } from '../../app/model/entity/rows.js'
import { readConsumer } from '../../app/runtime/storage/inspect/consumers.js'
import { readApps, readEntityTypes, readHosts, readShardRecords } from '../../app/runtime/storage/inspect/lists.js'
import type { ClusterStatus } from '../../client/status.js'
import type { Holdfast } from '../../client/types.js'
import { type HealthQuery, permissionsOf, readPermissionOf } from '../deploy/health.js'
import { type Chart, counter, gauge, nodeCharts } from './charts.js'
import { withReadBudget } from './read-budget.js'

const SAMPLE_INTERVAL_MS = 10_000
const SAMPLES_MAX = 60

export interface Figures {
  readonly time: number
  /** Null if no node has answered. */
  readonly cluster: ReturnType<typeof clusterFigures> | null
  /** Null if they could not be read. */
  readonly apps: AppFigures | null
}

export type AppFigures = Awaited<ReturnType<typeof readAppFigures>>

export function clusterFigures({ nodes, ranges, replication }: ClusterStatus) {
  const leaderless = ranges.filter(({ leader }) => leader === null).length
  return { nodes, leaderless, underReplicated: replication?.underReplicated.length ?? 0 }
}

/** Reads the figures of the types and hosts that the user may see. */
export async function readAppFigures(db: Holdfast, mayRead: HealthQuery['mayRead']) {
  const allApps = (await mayRead(keys.apps(''))) ? await readApps(db) : []
  const apps = await filterAsync(allApps, (app) => mayRead(keys.entityTypes(app)))
  const stored = await filterAsync(await readEntityTypes(db, apps), ({ app, type }) =>
    mayRead(keys.shardRecord({ app, type, number: 0 })),
  )
  const ofTypes = stored.map(async (each) => {
    const { app, type, category } = each
    const records = await readShardRecords(db, each)
    const runs = (status: string) => sum(records.map((record) => record?.counts?.[status] ?? 0))
    const commits = sum(records.map((record) => record?.changes ?? 0))
    const lag = category === 'consumer' ? (await readConsumer(db, each)).lag : 0
    return { app, type, category, commits, running: runs('running'), stuck: runs('stuck'), lag }
  })
  const [types, hosts] = await Promise.all([Promise.all(ofTypes), readHosts(db, apps, Date.now())])
  const loads = apps.map((app) => {
    const up = hosts.filter((host) => host.app === app && host.up)
    const queued = sum(up.flatMap((host) => Object.values(host.queued)))
    return { app, queued, entities: sum(up.map((host) => host.entities)) }
  })
  return { types, loads }
}

/** Leaves out the types and apps that `visible` does not have. The history is read with the console's own permissions. */
export function restrictedTo(visible: AppFigures | null, figures: Figures): Figures {
  if (visible === null || figures.apps === null) return { ...figures, apps: null }
  const names = new Set(visible.types.map(({ app, type }) => `${app}/${type}`))
  const types = figures.apps.types.filter(({ app, type }) => names.has(`${app}/${type}`))
  const loads = figures.apps.loads.filter(({ app }) => visible.loads.some((each) => each.app === app))
  return { ...figures, apps: { types, loads } }
}

export function countOpenRuns({ types }: AppFigures) {
  return (['running', 'stuck'] as const).map((status) => [status, sum(types.map((each) => each[status]))] as const)
}

export function storeCharts({ cluster }: Figures): Chart[] {
  const atRisk = cluster && { 'under-replicated': cluster.underReplicated, 'no leader': cluster.leaderless }
  return [...nodeCharts(cluster?.nodes ?? []), gauge('Replication', 'ranges at risk', Object.entries(atRisk ?? {}))]
}

export function appCharts({ apps }: Figures): Chart[] {
  const { types = [], loads = [] } = apps ?? {}
  const ofCategory = (category: string) => types.filter((each) => each.category === category)
  return [
    counter(
      'Entity commits',
      'per second, by app',
      ofCategory('entity').map(({ app, commits }) => [app, commits]),
    ),
    gauge(
      'Entities in memory',
      'including runs, by app',
      loads.map(({ app, entities }) => [app, entities]),
    ),
    gauge('Open runs', 'runs of all workflows', apps ? countOpenRuns(apps) : []),
    gauge(
      'Queued tasks',
      'tasks waiting for a worker, by app',
      loads.map(({ app, queued }) => [app, queued]),
    ),
    gauge(
      'Consumer lag',
      'commits not yet consumed, by app',
      ofCategory('consumer').map(({ app, lag }) => [app, lag]),
    ),
  ]
}

/** Samples the figures while the console runs, so that a chart has the last ten minutes when its page is opened. */
export class FigureHistory {
  readonly samples: Figures[] = []
  readonly #db: Holdfast
  readonly #onSample: () => void
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  /** `onSample` is called whenever a sample is due. */
  constructor(db: Holdfast, onSample: () => void) {
    this.#db = db
    this.#onSample = onSample
  }

  start(): void {
    void this.#sample()
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  /** What cannot be read leaves a gap in the charts. */
  async #sample(): Promise<void> {
    const db = this.#db
    const readCluster = async () =>
      (await permissionsOf(db)).has('monitor') ? clusterFigures(await db.cluster.status()) : null
    this.#onSample()
    const time = Date.now()
    const [cluster, apps] = await Promise.all([
      readCluster().catch(() => null),
      readAppFigures(withReadBudget(db), readPermissionOf(db)).catch(() => null),
    ])
    if (cluster !== null) this.samples.push({ time, cluster, apps })
    if (this.samples.length > SAMPLES_MAX) this.samples.shift()
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#sample(), SAMPLE_INTERVAL_MS).unref()
  }
}

async function filterAsync<T>(items: readonly T[], test: (item: T) => Promise<boolean>): Promise<T[]> {
  const results = await Promise.all(items.map(test))
  return items.filter((_, at) => results[at])
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0)
}
