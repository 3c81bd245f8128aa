/** The pages of apps. They read rows and ask only running hosts, so looking at a sleeping app does not wake it. */

import { RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { keys } from '../../../app/model/entity/rows.js'
import { unlessAborted } from '../../../app/runtime/diagnostics/problems.js'
import { readSchedules } from '../../../app/runtime/storage/inspect/schedules.js'
import { deployKeys } from '../../../common/base/app-keys.js'
import type { AppHealth } from '../../deploy/health.js'
import { LOG_LEVELS, type LogLine, readLogs } from '../../deploy/logs.js'
import { listReleases } from '../../deploy/releases.js'
import { isRunning, reservedMb } from '../../deploy/rows.js'
import { hasDeployment } from '../../deploy/spec.js'
import { type RunnerInfo, readAppStatus, readLiveRegistrations } from '../../deploy/status.js'
import type { AppStatus, ReleaseInfo } from '../../deploy/types.js'
import { field, search } from '../form-controls.js'
import { type Content, type Html, html } from '../html.js'
import {
  badge,
  buttonLink,
  count,
  dim,
  duration,
  link,
  note,
  PATHS,
  type Page,
  section,
  size,
  table,
  time,
  toneOf,
  withCode,
} from '../layout.js'
import { appProblemBadges, problemList } from '../problems.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'
import { upgradeNote } from '../upgrades.js'
import { hostsTable } from './cluster.js'
import { errorsSection, readVisibleGroups } from './error-groups.js'
import { operationsSection } from './operations.js'
import { queuesSection } from './queues.js'
import { schedulesTable } from './schedules.js'
import { trafficCells, trafficOverview } from './traffic.js'

const LOG_LINES = { recent: 20, page: 500 }
/** An app's own page has it read more often than the console does by itself. The overview only steps in for the console. */
const READING_AGE_MS_MAX = { appPage: 3_000, overview: 15_000 }
const APPS_ON_OVERVIEW = 10
const HEALTHY_STATES: readonly AppStatus['state'][] = ['awake', 'starting', 'asleep']

/** Lists all apps with their states and problems, and the runners. */
export async function appsPage(request: ConsoleRequest): Promise<Page> {
  const apps = await request.readableApps(deployKeys.spec)
  const mayReadAll = await request.mayRead(deployKeys.appRunner())
  const [healths, runners] = await Promise.all([
    Promise.all(apps.map((app) => request.health(app))),
    readLiveRegistrations(request.db, mayReadAll ? null : apps, Date.now()),
  ])
  const rows = healths.map((health) => [
    link(PATHS.app, { app: health.app }, health.app),
    badge(statusOf(health)),
    appProblemBadges(health.problems),
    health.deployment?.release,
    health.hosts,
    reasonOf(health),
  ])
  const body = [
    table(
      ['App', 'State', 'Problems', 'Release', 'Hosts', 'Why'],
      rows,
      'There is no app yet. Deploy one with "holdfast deploy".',
    ),
    section('Runners', runnersTable(runners)),
  ]
  return { title: 'Apps', body }
}

/** Shows the health and the traffic of each app, beginning with those that have problems. */
export async function appsSummary(request: ConsoleRequest, healths: readonly AppHealth[]): Promise<Content> {
  const isTroubled = ({ problems }: AppHealth) => Number(problems.length > 0)
  const shown = healths.toSorted((a, b) => isTroubled(b) - isTroubled(a)).slice(0, APPS_ON_OVERVIEW)
  const rows = shown.map(async (health) => {
    const { app } = health
    const reading = request.activity(app, { ageMsMax: READING_AGE_MS_MAX.overview })
    const activity = await unlessAborted(reading, request.query.signal).catch(() => null)
    return [link(PATHS.app, { app }, html`<b>${app}</b>`), badge(statusOf(health)), ...trafficCells(activity)]
  })
  return section('Apps', [
    table(['App', 'State', 'Requests, last 5 min', 'Failed requests', 'p95', 'Last hour'], await Promise.all(rows)),
    html`<p class="dim">The figures include hosts that have since been replaced, as by the deploy of a fix. The state does not.</p>`,
    shown.length < healths.length && html`<p>${link('/apps', {}, `Show all ${healths.length} apps`)}</p>`,
  ])
}

export async function appPage(request: ConsoleRequest): Promise<Page> {
  const { db } = request
  const app = request.text('app')
  const isDeployed = await hasDeployment({ db, app })
  if (!isDeployed && (await db.getEntry(keys.apps(app))) === undefined)
    throw new RejectedError('NOT_FOUND', `there is no app ${app}`)
  const reading = request.activity(app, { ageMsMax: READING_AGE_MS_MAX.appPage })
  const [health, activity, queues, errors, schedules, releases, logs] = await Promise.all([
    request.health(app),
    reading,
    reading.then((history) => history && queuesSection(request, app, history)),
    readVisibleGroups(request, app),
    readSchedules(db, app),
    isDeployed && listReleases({ db, app }),
    isDeployed && readLogs(db, app, { limit: LOG_LINES.recent }),
  ])
  const { state, deployment, problems } = health
  // The note at the top has the reason for the state.
  const others = problems.filter(({ title, cause }) => title !== state || (deployment && cause !== deployment.reason))
  const tone = others.length > 0 && toneOf(state) === 'good' ? '' : toneOf(state)
  return {
    title: app,
    status: statusOf(health),
    trail: [link('/apps', {}, 'Apps')],
    tools: [
      buttonLink(PATHS.allRuns, { app }, 'Show runs'),
      isDeployed && buttonLink(PATHS.logs, { app }, 'Show logs'),
    ],
    body: [
      note(tone, html`<b class="sentence">${state}:</b> ${reasonOf(health)}`),
      others.length > 0 && section('Needs attention', problemList(others)),
      upgradeNote([], [health]),
      activity && trafficOverview(app, activity),
      activity && operationsSection(request, app, activity, errors ?? []),
      queues,
      errors && errorsSection(request, app, errors),
      section('Hosts', deployment ? plannedHostsTable(deployment) : await hostsTable(request, [app])),
      releases && section('Releases', releasesTable(releases, deployment?.failedRelease ?? null)),
      schedules.length > 0 && section('Schedules', schedulesTable(request, app, schedules)),
      logs && section('Recent logs', logsTable(app, logs)),
    ],
  }
}

/** An app with problems must not look healthy, even though its hosts are. */
function statusOf({ state, problems }: AppHealth): string {
  return problems.length > 0 && !['bad', 'warn'].includes(toneOf(state)) ? 'needs attention' : state
}

export async function logsPage(request: ConsoleRequest): Promise<Page> {
  const [app, run] = [request.text('app'), request.optional('run')]
  const filter = { run, level: request.oneOf('level', LOG_LEVELS), text: request.optional('text') }
  const logs = await readLogs(request.db, app, { ...filter, sinceMs: request.time('since'), limit: LOG_LINES.page })
  const levels = LOG_LEVELS.slice(1).map(
    (level) =>
      html`<option value="${level}"${level === filter.level && ' selected'}>${level}${level !== 'error' && ' and above'}</option>`,
  )
  const fields = [
    html`<label>Level <select name="level"><option value="">any</option>${levels}</select></label>`,
    field('Text', 'text', filter.text, 'search'),
    field('Run (workflow/ID)', 'run', run),
    field('From (UTC)', 'since', request.optional('since'), 'datetime-local'),
  ]
  return {
    title: `Logs of ${app}`,
    trail: [link('/apps', {}, 'Apps'), link(PATHS.app, { app }, app)],
    // Finding the lines that match a filter can take a scan of the whole log.
    isStatic: Object.values(filter).some((each) => each !== undefined),
    body: [
      search(PATHS.logs, { app }, fields, 'Search'),
      logsTable(app, logs),
      logs.length === LOG_LINES.page &&
        html`<p class="dim">For older lines, run <code>holdfast logs ${app}</code>.</p>`,
    ],
  }
}

/** Returns null if the app is not deployed, or if the user may not see its deployment. */
export async function readDeployment(request: ConsoleRequest, app: string): Promise<AppStatus | null> {
  const key = deployKeys.spec(app)
  const isDeployed = (await request.mayRead(key)) && (await hasDeployment({ db: request.db, app }))
  return isDeployed ? readAppStatus(request.db, app, Date.now()) : null
}

/** Whether a runner starts a host when one is needed, so that having none is not a problem. */
export function startsOnDemand(deployment: AppStatus | null): boolean {
  return deployment !== null && HEALTHY_STATES.includes(deployment.state)
}

function reasonOf({ state, deployment, problems }: AppHealth): Content {
  if (deployment !== null)
    return [withCode(deployment.reason), deployment.wakeAt !== null && html` (wakes at ${time(deployment.wakeAt)})`]
  if (state === 'active') return 'it has hosts that you run yourself'
  return state === 'no host'
    ? 'it is not deployed, and none of your own hosts is running'
    : withCode(problems[0]?.cause ?? '')
}

function plannedHostsTable({ hosts }: AppStatus): Html {
  const total = (byTask: Readonly<Record<string, number>>) => count(Object.values(byTask).reduce((a, b) => a + b, 0))
  const rows = hosts.map(({ id, phase, release, tasks, runner, libraryVersion, createdAt, load }) => [
    `host-${id}`,
    badge(phase),
    [release, tasks && dim(` only for ${tasks.join(', ')}`)],
    runner,
    libraryVersion,
    duration(Date.now() - createdAt),
    load && `${Math.round(100 * load.utilization)}%`,
    load && total(load.running),
    load && total(load.queued),
  ])
  return table(
    ['Host', 'State', 'Release', 'Runner', 'Holdfast', 'Age', 'Busy', 'Tasks running', 'Tasks queued'],
    rows,
    'No host is running.',
  )
}

function releasesTable(releases: readonly ReleaseInfo[], failed: AppStatus['failedRelease']): Html {
  const shown = releases
    .toSorted((a, b) => b.release - a.release)
    .filter(({ status }, at) => at < PAGE_ROWS || status === 'active')
  const rows = shown.map(({ release, status, providedTasks, createdAt, author, libraryVersion, bytes, sha256 }) => [
    release,
    [
      release === failed?.release ? badge(failed.rolledBackTo === null ? 'crashing' : 'rolled back') : badge(status),
      status !== 'rolled back' && providedTasks.length > 0 && dim(` provides ${providedTasks.join(', ')}`),
    ],
    time(createdAt),
    author,
    libraryVersion,
    size(bytes),
    html`<code>${sha256.slice(0, 12)}</code>`,
  ])
  return table(['Release', 'Status', 'Deployed', 'By', 'Holdfast', 'Size', 'SHA-256'], rows)
}

function runnersTable(registrations: readonly RunnerInfo[]): Html {
  const runners = new Map(registrations.map((each) => [each.name, each]))
  const rows = [...runners.values()].map(({ name, isDraining, libraryVersion, processes, memoryMb }) => {
    const apps = registrations.filter((each) => each.name === name).flatMap((each) => each.apps ?? 'all')
    const hosts = processes.filter(isRunning)
    const usedMb = reservedMb(hosts)
    const memory = html`<progress max="${memoryMb}" value="${usedMb}"></progress> ${count(usedMb)} of ${count(memoryMb)} MiB`
    return [name, badge(isDraining ? 'draining' : 'up'), libraryVersion, apps.join(', '), hosts.length, memory]
  })
  return table(
    ['Runner', 'State', 'Holdfast', 'Apps', 'Hosts', 'Reserved memory'],
    rows,
    'No runner is up. Start one with "holdfast runner".',
  )
}

function logsTable(app: string, logs: readonly LogLine[]): Html {
  const runLink = (run: string) => {
    const [type, ...id] = run.split('/')
    return link(PATHS.run, { app, type, id: id.join('/') }, type)
  }
  const rows = logs
    .toReversed()
    .map((line) => [
      time(line.time),
      badge(line.level),
      line.host,
      line.release,
      line.run && runLink(line.run),
      html`<code>${line.text}</code>`,
    ])
  return html`<div class="logs">${table(['Newest first', 'Level', 'Host', 'Release', 'Run', 'Message'], rows, 'No log lines.')}</div>`
}
