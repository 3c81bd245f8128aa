import { messageOf } from '../../../app/model/entity/calls/outcome.js'
import { keys } from '../../../app/model/entity/rows.js'
import { orUnchecked, unlessAborted } from '../../../app/runtime/diagnostics/problems.js'
import type { ClusterStatus } from '../../../client/status.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { charts } from '../charts.js'
import {
  appCharts,
  clusterFigures,
  countOpenRuns,
  type Figures,
  readAppFigures,
  restrictedTo,
  storeCharts,
} from '../figures.js'
import type { Content } from '../html.js'
import { count, note, PATHS, type Page, section, tiles, urlOf, withCode } from '../layout.js'
import { unlessUnanswered } from '../outage.js'
import { type AttentionItem, attentionItem, attentionList, clusterItems, drainItems } from '../problems.js'
import type { ConsoleRequest } from '../request.js'
import { upgradeNote } from '../upgrades.js'
import { appsSummary } from './apps.js'
import { nodesTable } from './cluster.js'

const PLACEMENT_TIMEOUT_MS = 500
const NO_APPS =
  'There is no app to show yet. For a busy example, run `npm run demo -- orders` in a clone of Holdfast. ' +
  'For your own, run `holdfast new my-app`.'

/**
 * Shows the apps that the user may inspect, and what needs attention. Without an app, it charts the store instead. The page
 * matters most during an outage, so each part is shown whether or not the others can be read.
 */
export async function overviewPage(request: ConsoleRequest): Promise<Page> {
  const { query } = request
  const [{ status, time, items: ofCluster }, ofApps, apps] = await Promise.all([
    readCluster(request),
    readApps(request),
    unlessAborted(readAppFigures(query.db, query.mayRead), query.signal).catch(() => null),
  ])
  const items = [...ofCluster, ...(ofApps?.items ?? [])]
  const figures: Figures = { time, cluster: status && clusterFigures(status), apps }
  const history = request.history.map((earlier) => restrictedTo(apps, earlier))
  const allClear =
    ofApps === null ? 'The cluster is healthy. You may not inspect its apps.' : 'Nothing needs attention.'
  const hasNoApps = apps?.loads.length === 0
  const chartsOf = (sample: Figures) => (ofApps?.summary ? appCharts(sample) : storeCharts(sample))
  const body = [
    ofApps?.summary,
    items.length === 0 ? note('good', allClear) : section('Needs attention', attentionList(items)),
    upgradeNote(status?.nodes.map(({ softwareVersion }) => softwareVersion) ?? [], ofApps?.healths ?? []),
    hasNoApps && ofApps !== null && note('busy', withCode(NO_APPS)),
    summaryTiles(status, figures),
    charts(status?.cluster ?? '', [...history, figures], chartsOf),
    status && section('Nodes', nodesTable(status.nodes)),
  ]
  return { title: 'Overview', body }
}

async function readCluster({ db }: ConsoleRequest) {
  try {
    const status = await unlessUnanswered(db.cluster.status())
    const time = Date.now()
    // The report needs a leader of the meta range. The page must not wait for one.
    const placement = await db.cluster.placement({ timeout: PLACEMENT_TIMEOUT_MS }).catch(() => ({ nodes: [] }))
    return { status, time, items: [...clusterItems(status), ...drainItems(placement)] }
  } catch (error) {
    if (error instanceof HoldfastError && ['PERMISSION_DENIED', 'UNAUTHENTICATED'].includes(error.code)) throw error
    const item: AttentionItem = {
      tone: 'bad',
      title: 'could not be checked',
      place: 'the cluster',
      cause: messageOf(error),
    }
    return { status: null, time: Date.now(), items: [item] }
  }
}

/** Returns null if the user may inspect no app. */
async function readApps(request: ConsoleRequest) {
  if (!(await request.mayRead(keys.apps('')).catch(() => true))) return null
  const apps = await orUnchecked(request.query, () => request.readableApps())
  const healths = await Promise.all(apps.filter((app) => typeof app === 'string').map((app) => request.health(app)))
  const unchecked = apps.filter((app) => typeof app !== 'string').map((finding) => ({ ...finding, app: 'all apps' }))
  const problems = [...unchecked, ...healths.flatMap((health) => health.problems)]
  // An app that cannot run is often the cause of the other problems.
  problems.sort((a, b) => Number(b.kind === 'deployment') - Number(a.kind === 'deployment'))
  const summary = healths.length > 0 && (await appsSummary(request, healths))
  return { healths, summary, items: problems.map(attentionItem) }
}

function summaryTiles(status: ClusterStatus | null, { cluster, apps }: Figures): Content {
  const runTiles = (apps === null || apps.loads.length === 0 ? [] : countOpenRuns(apps)).map(([name, runs]) => ({
    label: `${name} runs`,
    value: count(runs),
    tone: name === 'stuck' && runs > 0 && 'bad',
    url: urlOf(PATHS.allRuns, { status: name }),
  }))
  if (status === null || cluster === null) return tiles(runTiles)
  const { nodes, underReplicated, leaderless } = cluster
  const up = nodes.filter((node) => node.up).length
  return tiles([
    { label: 'Nodes up', value: `${up} of ${nodes.length}`, tone: up < nodes.length ? 'bad' : 'good', url: '/cluster' },
    { label: 'Ranges', value: count(status.ranges.length), url: '/cluster' },
    {
      label: 'Under-replicated',
      value: count(underReplicated),
      tone: underReplicated > 0 && 'warn',
      url: '/placement',
    },
    { label: 'Without a leader', value: count(leaderless), tone: leaderless > 0 && 'bad', url: '/cluster' },
    ...runTiles,
  ])
}
