import { HoldfastError } from '../../../common/base/errors.js'
import { messageOf } from '../../entity/outcome.js'
import { keys } from '../../entity/rows.js'
import { readConsumer } from '../../host/inspect/consumers.js'
import { readHosts } from '../../host/inspect/lists.js'
import { countRuns } from '../../host/inspect/runs.js'
import { charts, gauge, nodeCharts } from '../charts.js'
import { count, note, PATHS, type Page, section, tiles, urlOf } from '../layout.js'
import type { ConsoleRequest } from '../request.js'
import { nodesTable } from './cluster.js'

/** The figures of apps are read from ranges. The page matters most when those are unavailable, so it does not wait. */
const APPS_TIMEOUT_MS = 2_000

type AppFigures = Awaited<ReturnType<typeof readAppFigures>>

/** Shows the health and load of the cluster, and of the apps that the user may inspect. */
export async function overviewPage(request: ConsoleRequest): Promise<Page> {
  const { cluster, nodes, ranges, replication } = await request.db.cluster.status()
  const sampledAt = Date.now()
  const { apps, problem } = await tryAppFigures(request)
  const up = nodes.filter((node) => node.up).length
  const leaderless = ranges.filter(({ leader }) => leader === null).length
  const underReplicated = replication?.underReplicated.length ?? 0
  const runTiles = (apps?.runs ?? []).map(([status, runs]) => ({
    label: `${status} runs`,
    value: count(runs),
    tone: status === 'stuck' && runs > 0 && 'bad',
    url: urlOf(PATHS.allRuns, { status }),
  }))
  const summary = tiles([
    { label: 'Nodes up', value: `${up} of ${nodes.length}`, tone: up < nodes.length ? 'bad' : 'good', url: '/cluster' },
    { label: 'Ranges', value: count(ranges.length), url: '/cluster' },
    {
      label: 'Under-replicated',
      value: count(underReplicated),
      tone: underReplicated > 0 && 'warn',
      url: '/placement',
    },
    { label: 'Without a leader', value: count(leaderless), tone: leaderless > 0 && 'bad', url: '/cluster' },
    ...runTiles,
  ])
  const figures = charts(cluster, sampledAt, [
    ...nodeCharts(nodes),
    gauge(
      'Replication',
      'ranges at risk',
      Object.entries({ 'under-replicated': underReplicated, 'no leader': leaderless }),
    ),
    gauge('Open runs', 'runs of all workflows', apps?.runs ?? []),
    gauge('Backlog', 'tasks waiting for a worker, by app', apps?.backlog ?? []),
    gauge('Consumer lag', 'commits not yet consumed, by app', apps?.lag ?? []),
  ])
  const warning = problem && note('warn', `The figures of apps are missing: ${problem}.`)
  return { title: 'Overview', body: [warning, summary, figures, section('Nodes', nodesTable(nodes))] }
}

async function tryAppFigures(request: ConsoleRequest): Promise<{ apps?: AppFigures; problem?: string }> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(reject, APPS_TIMEOUT_MS, new HoldfastError('DEADLINE_EXCEEDED', 'reading them takes too long'))
  })
  try {
    return { apps: await Promise.race([readAppFigures(request), timeout]) }
  } catch (error) {
    return { problem: error instanceof HoldfastError ? error.message : messageOf(error) }
  } finally {
    clearTimeout(timer)
  }
}

async function readAppFigures(request: ConsoleRequest) {
  const { db } = request
  if (!(await request.mayRead(keys.apps('')))) throw new HoldfastError('PERMISSION_DENIED', 'you may not inspect any')
  const types = await request.inspectableTypes('workflow', 'consumer')
  const workflows = types.filter(({ category }) => category === 'workflow')
  const consumers = types.filter(({ category }) => category === 'consumer')
  const [hosts, counts, lag] = await Promise.all([
    readHosts(db, [...new Set(workflows.map(({ app }) => app))], Date.now()),
    Promise.all(workflows.map((workflow) => countRuns(db, workflow))),
    Promise.all(consumers.map(async (consumer) => [consumer.app, (await readConsumer(db, consumer)).lag] as const)),
  ])
  const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
  return {
    runs: (['running', 'stuck'] as const).map((status) => [status, sum(counts.map((each) => each[status]))] as const),
    backlog: hosts.filter(({ up }) => up).map(({ app, queued }) => [app, sum(Object.values(queued))] as const),
    lag,
  }
}
