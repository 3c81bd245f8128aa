/** Renders what needs attention. Each problem links to an example of it, and to the page where it is repaired. */

import type { EntityCategory } from '../../app/model/entity/definition.js'
import { type Problem, type ProblemKind, problemTitle } from '../../app/runtime/diagnostics/problems.js'
import { typeLabel } from '../../app/runtime/storage/inspect/lists.js'
import { clockProblems } from '../../client/clock-problems.js'
import type { PlacementReport } from '../../client/index.js'
import { type ClusterStatus, LOST_FILES_ADVICE, nodeState } from '../../client/status.js'
import { type Content, html } from './html.js'
import { count, dim, link, PATHS, urlOf, withCode, withoutChildIds } from './layout.js'

const RANGES_SHOWN = 5

export interface AttentionItem {
  readonly tone: 'bad' | 'warn'
  readonly title: string
  readonly place: Content
  readonly cause: Content
  readonly repair?: { readonly label: string; readonly url: string } | undefined
}

/** These may pass without an operator, or do no harm yet. */
const WARNINGS: readonly ProblemKind[] = [
  'lostRunner',
  'blockedQueue',
  'consumerLag',
  'overloaded',
  'size',
  'nan',
  'unchecked',
]

const REPAIR_LABELS: Record<Exclude<ProblemKind, 'unchecked'>, string> = {
  deployment: 'Show the app',
  failing: 'Show operations',
  lostRunner: 'Show runners',
  noHost: 'Show hosts',
  overloaded: 'Show hosts',
  timer: 'Inspect and retry',
  tick: 'Inspect and retry',
  presence: 'Inspect and retry',
  load: 'Inspect and retry',
  size: 'Show the entities',
  nan: 'Show the entities',
  suspended: 'Inspect and resume',
  outbox: 'Show the senders',
  deadLetter: 'Resend or discard',
  index: 'Show the entity',
  rolledBackRun: 'Show runs',
  stuckRun: 'Inspect and retry',
  blockedQueue: 'Inspect and retry',
  consumerLag: 'Show the consumer',
  failedCommit: 'Retry or skip',
  missedCommit: 'Acknowledge',
  schedule: 'Show schedules',
  leftoverSchedule: 'Show schedules',
}

export function attentionList(items: readonly AttentionItem[]): Content {
  const rows = items
    .toSorted((a, b) => Number(a.tone === 'warn') - Number(b.tone === 'warn'))
    .map(({ tone, title, place, cause, repair }) => {
      const button = repair && html`<a class="button" href="${repair.url}">${repair.label}</a>`
      return html`<li class="item ${tone}"><div><div class="problem">${title}</div><div class="dim">${place}</div></div><div class="cause">${cause}</div>${button}</li>`
    })
  return items.length > 0 && html`<ul class="card attention">${rows}</ul>`
}

export function problemList(problems: readonly Problem[]): Content {
  return attentionList(problems.map(attentionItem))
}

export function attentionItem(problem: Problem): AttentionItem {
  const { kind, app, type, category, id, cause } = problem
  const example = id !== undefined && [
    kind === 'schedule' || kind === 'leftoverSchedule' ? id : entityLink({ app, type: type!, category: category! }, id),
    ': ',
  ]
  return {
    tone: toneOfProblem(problem),
    title: problemTitle(problem),
    place: type === undefined ? app : `${app} / ${typeLabel(type)}`,
    cause: [
      example,
      ['deployment', 'leftoverSchedule', 'rolledBackRun'].includes(kind) ? withCode(cause) : withoutChildIds(cause),
    ],
    repair: kind === 'unchecked' ? undefined : { label: REPAIR_LABELS[kind], url: repairUrl(problem) },
  }
}

/** Renders the counts of problems for a cell of a list. */
export function problemBadges(problems: readonly Problem[]): Content {
  return badgeList(problems, repairUrl)
}

/** Renders the problems of a whole app for a cell of a list, with those of the same kind added up. */
export function appProblemBadges(problems: readonly Problem[]): Content {
  const totals = new Map<ProblemKind, Problem>()
  for (const problem of problems) {
    const { count = 0, isPartial = false } = totals.get(problem.kind) ?? {}
    totals.set(problem.kind, {
      ...problem,
      count: count + problem.count,
      isPartial: isPartial || problem.isPartial === true,
    })
  }
  return badgeList([...totals.values()], ({ app }) => urlOf(PATHS.app, { app }))
}

function badgeList(problems: readonly Problem[], urlOfProblem: (problem: Problem) => string): Content {
  const badges = problems.map(
    (each) => html`<a class="badge ${toneOfProblem(each)}" href="${urlOfProblem(each)}">${problemTitle(each)}</a>`,
  )
  return badges.length === 0 ? dim('none') : html`<div class="badges">${badges}</div>`
}

export function problemsOfType(problems: readonly Problem[], { app, type }: { app: string; type: string }): Problem[] {
  return problems.filter(
    (each) => each.app === app && (each.type === type || (!each.type && each.kind === 'unchecked')),
  )
}

/** Links to the page of an entity, or of the run, consumer or schedules that a built-in entity stands for. */
export function entityLink(
  { app, type, category }: { app: string; type: string; category: EntityCategory },
  id: string,
): Content {
  if (category === 'limiter') return id
  if (category === 'scheduler') return link('/schedules', {}, 'schedules')
  if (category === 'consumer') return link('/consumers', {}, `partition ${Number.parseInt(id, 10)}`)
  return link(
    category === 'workflow' ? PATHS.run : PATHS.entity,
    { app, type, id },
    category === 'workflow' ? withoutChildIds(id) : id,
  )
}

/** A drain outlasts restarts, and blocks the drain of another node, so one that was forgotten must be seen. */
export function drainItems({ nodes }: Pick<PlacementReport, 'nodes'>): AttentionItem[] {
  return nodes
    .filter(({ membership }) => membership === 'draining')
    .map(({ id }) => ({
      tone: 'warn',
      title: `Node ${id} is drained`,
      place: '',
      cause: withCode(`It leads no range. Once it is back in service, run \`holdfast node drain ${id} --cancel\`.`),
      repair: { label: 'Show placement', url: '/placement' },
    }))
}

export function clusterItems({ nodes, ranges, replication }: ClusterStatus): AttentionItem[] {
  const items: AttentionItem[] = nodes
    .filter(({ up }) => !up)
    .map(({ id, address }) => ({
      tone: 'bad',
      title: `Node ${id} is unreachable`,
      place: address,
      cause: withCode(
        `Start it again. If its data is lost, see \`holdfast node rejoin --help\`. To remove it for good, add a node, and run \`holdfast node decommission ${id}\`.`,
      ),
      repair: { label: 'Show the node', url: urlOf(PATHS.node, { id }) },
    }))
  for (const { id, address } of nodes.filter((node) => nodeState(node) === 'files lost')) {
    items.push({
      tone: 'bad',
      title: `Node ${id} has lost data files`,
      place: address,
      cause: withCode(LOST_FILES_ADVICE),
      repair: { label: 'Show the node', url: urlOf(PATHS.node, { id }) },
    })
  }
  for (const { id, address, catchingUp = [] } of nodes) {
    if (catchingUp.length === 0) continue
    const { title, cause } = rangesItem(catchingUp, 'behind', 'do not stop another node yet.')
    items.push({
      tone: 'warn',
      title: `Node ${id} is catching up, with ${title}`,
      place: address,
      cause,
      repair: { label: 'Show the node', url: urlOf(PATHS.node, { id }) },
    })
  }
  const leaderless = ranges.filter(({ leader }) => leader === null).map(({ id }) => id)
  if (leaderless.length > 0) {
    const advice = 'no reads or writes until a majority of the replicas is up.'
    items.push({
      tone: 'bad',
      ...rangesItem(leaderless, 'without a leader', advice),
      repair: { label: 'Show ranges', url: '/cluster' },
    })
  }
  const atRisk = replication?.underReplicated.filter((id) => !leaderless.includes(id)) ?? []
  if (atRisk.length > 0) {
    const advice = `fewer than ${replication!.factor} replicas are up. Start or add a node.`
    items.push({
      tone: 'warn',
      ...rangesItem(atRisk, 'at risk', advice),
      repair: { label: 'Show placement', url: '/placement' },
    })
  }
  for (const { title, advice } of clockProblems(nodes))
    items.push({
      tone: 'warn',
      title,
      place: '',
      cause: withCode(advice),
      repair: { label: 'Show nodes', url: '/cluster' },
    })
  return items
}

function rangesItem(ids: readonly number[], state: string, advice: string) {
  const links = ids.slice(0, RANGES_SHOWN).map((id, at) => [at > 0 && ', ', link(PATHS.range, { id }, `range ${id}`)])
  return {
    title: `${count(ids.length)} ${ids.length === 1 ? 'range' : 'ranges'} ${state}`,
    place: 'the cluster',
    cause: [links, ids.length > RANGES_SHOWN && ' and others', ': ', advice],
  }
}

function toneOfProblem({ kind }: Problem): AttentionItem['tone'] {
  return WARNINGS.includes(kind) ? 'warn' : 'bad'
}

function repairUrl({ kind, app, type, id }: Problem): string {
  switch (kind) {
    case 'failing':
      return `${urlOf(PATHS.app, { app })}#section-operations`
    case 'deployment':
    case 'unchecked':
      return urlOf(PATHS.app, { app })
    case 'lostRunner':
      return '/apps'
    case 'noHost':
    case 'overloaded':
      return '/hosts'
    case 'timer':
    case 'tick':
    case 'presence':
    case 'load':
    case 'size':
    case 'nan':
    case 'suspended':
    case 'outbox':
      return urlOf(PATHS.entities, { app, type, only: kind })
    case 'index':
      return urlOf(PATHS.entity, { app, type, id })
    case 'deadLetter':
      return urlOf(PATHS.deadLetters, { app, type })
    case 'rolledBackRun':
      return urlOf(PATHS.runs, { app, type })
    case 'stuckRun':
      return urlOf(PATHS.runs, { app, type, status: 'stuck' })
    case 'blockedQueue':
      return urlOf(PATHS.run, { app, type, id })
    case 'consumerLag':
    case 'failedCommit':
    case 'missedCommit':
      return '/consumers'
    case 'schedule':
    case 'leftoverSchedule':
      return '/schedules'
  }
}
