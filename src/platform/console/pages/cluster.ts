import { RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { taskLabel } from '../../../app/model/workflow/api/task-label.js'
import { listOfIntactApps } from '../../../app/runtime/base/row-shapes.js'
import { readHosts } from '../../../app/runtime/storage/inspect/lists.js'
import { type NodeReport, nodeState, type RangeReport } from '../../../client/status.js'
import { charts, nodeCharts } from '../charts.js'
import { clusterFigures, storeCharts } from '../figures.js'
import { type Content, type Html, html } from '../html.js'
import { badge, count, dim, duration, facts, lines, link, PATHS, type Page, section, size, table } from '../layout.js'
import { unlessUnanswered } from '../outage.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'
import { nodeLink, rangeLink } from './placement.js'

/** Shows the load of the store, the nodes, and one page of ranges with their leaders and replication lag. */
export async function clusterPage(request: ConsoleRequest): Promise<Page> {
  const status = await unlessUnanswered(request.db.cluster.status())
  const { cluster, nodes, ranges } = status
  const samples = [...request.history, { time: Date.now(), cluster: clusterFigures(status), apps: null }]
  const from = request.number('from') ?? 0
  const to = from + PAGE_ROWS
  const rangeRows = ranges.slice(from, to).map((range) => {
    const { id, leader, replicas, states } = range
    const commit = Math.max(0, ...states.map((state) => state.commit))
    const replica = (node: number) => {
      const state = states.find((each) => each.node === node)
      if (!state?.hasState) return `${node} (${state === undefined ? 'unreachable' : 'no state'})`
      return state.applied < commit ? `${node} (${count(commit - state.applied)} behind)` : node
    }
    return [
      range.isMerging
        ? html`${rangeLink(id)} (merging: takes no writes until its neighbour has a leader)`
        : rangeLink(id),
      ...boundsOf(range),
      leader === null ? badge('no leader') : nodeLink(leader),
      replicas.map(replica).join(', '),
      count(commit),
    ]
  })
  const withLeader = ranges.filter(({ leader }) => leader !== null).length
  const body = html`<p>${nodes.filter(({ up }) => up).length} of ${nodes.length} nodes are up, ${count(withLeader)} of ${count(ranges.length)} ranges have a leader. <span class="dim">Cluster ${cluster}</span></p>
${charts(cluster, samples, storeCharts)}
<h2>Nodes</h2>${nodesTable(nodes)}
<h2>Ranges</h2>${table(['Range', 'Start', 'End', 'Leader', 'Replicas on nodes', 'Commit index'], rangeRows)}
<p>${to < ranges.length && link('/cluster', { from: to }, 'More ranges')}</p>`
  return { title: 'Cluster', body }
}

export function nodesTable(nodes: readonly NodeReport[]): Html {
  const rows = nodes.map((node) => [
    nodeLink(node.id),
    badge(nodeState(node)),
    node.address,
    count(node.replicas),
    count(node.leaders),
    node.diskFreeBytes !== undefined && size(node.diskFreeBytes),
    node.transactions && count(node.transactions.conflicts),
    oldestLockOf(node),
    node.uptimeMs !== null && duration(node.uptimeMs),
    node.softwareVersion,
    node.security,
  ])
  const headings = [
    'Node',
    'State',
    'Address',
    'Replicas',
    'Leaders',
    'Free disk',
    'Conflicts',
    'Oldest lock',
    'Uptime',
    'Version',
    'Security',
  ]
  return table(headings, rows)
}

function oldestLockOf({ transactions }: NodeReport): Content {
  if (!transactions?.oldestLock) return transactions && 'none'
  const { ageMs, range, home } = transactions.oldestLock
  return html`${duration(ageMs)} in range ${rangeLink(range)}${home !== null && html`, waits for range ${rangeLink(home)}`}`
}

/** Shows one node: its addresses, its load, and one page of its replicas. */
export async function nodePage(request: ConsoleRequest): Promise<Page> {
  const id = request.number('id')
  const { cluster, nodes, ranges } = await unlessUnanswered(request.db.cluster.status())
  const node = nodes.find((each) => each.id === id)
  if (node === undefined) throw new RejectedError('NOT_FOUND', `the cluster has no node ${id}`)
  const own = ranges.filter(({ replicas }) => replicas.includes(node.id))
  const from = request.number('from') ?? 0
  const to = from + PAGE_ROWS
  const rows = own.slice(from, to).map((range) => {
    const state = range.states.find((each) => each.node === id)
    const commit = Math.max(...range.states.map((each) => each.commit))
    const progress = state?.hasState
      ? [badge(state.role), state.term, count(state.applied), count(commit - state.applied)]
      : [badge(node.up ? 'no state' : 'unreachable'), '', '', '']
    return [rangeLink(range.id), ...boundsOf(range), ...progress]
  })
  const earlier = request.history.map(({ time, cluster }) => ({ time, nodes: cluster?.nodes ?? [] }))
  const samples = [...earlier, { time: Date.now(), nodes }]
  const body = [
    facts({
      'Client address': node.address,
      'Peer address': node.peerAddress,
      'Process ID': node.pid,
      Version: node.softwareVersion,
      Security: node.security,
      Uptime: node.uptimeMs !== null && duration(node.uptimeMs),
      Replicas: count(node.replicas),
      Leaders: count(node.leaders),
    }),
    section(
      'Load',
      charts(`${cluster}/${id}`, samples, (sample) => nodeCharts(sample.nodes.filter((each) => each.id === id))),
    ),
    section('Replicas', table(['Range', 'Start', 'End', 'Role', 'Term', 'Applied index', 'Entries behind'], rows)),
    to < own.length && html`<p>${link(PATHS.node, { id, from: to }, 'More replicas')}</p>`,
  ]
  return { title: `Node ${id}`, status: nodeState(node), trail: [link('/cluster', {}, 'Cluster')], body }
}

function boundsOf({ start, end }: RangeReport): Content[] {
  const bound = (key: unknown) => (key === null ? '∞' : html`<code>${JSON.stringify(key)}</code>`)
  return start === null ? ['the meta range', ''] : [bound(start), bound(end)]
}

/** Shows the hosts of all apps, with the shards and tasks that each one has. */
export async function hostsPage(request: ConsoleRequest): Promise<Page> {
  return { title: 'Hosts', body: await hostsTable(request, await request.readableApps()) }
}

export async function hostsTable({ db }: ConsoleRequest, apps: readonly string[]): Promise<Html> {
  const hosts = await listOfIntactApps(apps, (app) => readHosts(db, [app], Date.now()))
  const rows = hosts
    .sort((a, b) => Number(b.up) - Number(a.up))
    .map((host) =>
      [
        host.app,
        html`<div class="nowrap">${lines([host.host, dim(host.address)])}</div>`,
        [badge(host.up ? 'up' : 'down'), !host.up && [' for ', duration(host.seenMs)]],
        lines(host.serves.map((name) => name.replace(/@(\d+)$/, ' (version $1)'))),
        count(host.shards),
        count(host.entities),
        lines(
          Object.entries(host.tasks).map(
            ([task, { running, concurrency }]) => `${taskLabel(task)}: ${running} of ${count(concurrency)}`,
          ),
        ),
        lines(Object.entries(host.queued).map(([task, queued]) => `${taskLabel(task)}: ${count(queued)}`)),
      ].map((cell, column) => (host.up || column < 4) && cell),
    )
  const headings = [
    'App',
    'Host',
    'State',
    'Hosted types',
    'Shards',
    'Entities in memory',
    'Tasks running',
    'Tasks queued',
  ]
  return table(
    headings,
    rows,
    'No hosts. A process becomes a host by passing entities, workflows, tasks or consumers to createApp.',
  )
}
