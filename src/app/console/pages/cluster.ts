import { readApps, readHosts } from '../../host/inspect/lists.js'
import { html } from '../html.js'
import { badge, count, lines, link, type Page, table } from '../layout.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'
import { rangeLink } from './placement.js'

/** Shows the nodes, and one page of ranges with their leaders and replication lag. */
export async function clusterPage(request: ConsoleRequest): Promise<Page> {
  const { cluster, nodes, ranges } = await request.db.cluster.status()
  const from = request.number('from') ?? 0
  const to = from + PAGE_ROWS
  const nodeRows = nodes.map(({ id, address, up, security, replicas, leaders, uptimeMs }) => {
    const uptime = uptimeMs !== null && `${count(Math.floor(uptimeMs / 60_000))} min`
    return [id, address, badge(up ? 'up' : 'unreachable'), count(replicas), count(leaders), uptime, security]
  })
  const bound = (key: unknown, open: string) => (key === null ? open : html`<code>${JSON.stringify(key)}</code>`)
  const rangeRows = ranges.slice(from, to).map(({ id, start, end, leader, replicas, states }) => {
    const commit = Math.max(0, ...states.map((state) => state.commit))
    const replica = (node: number) => {
      const state = states.find((each) => each.node === node)
      if (!state?.hasState) return `${node} (${state === undefined ? 'unreachable' : 'no state'})`
      return state.applied < commit ? `${node} (${count(commit - state.applied)} behind)` : node
    }
    const span = start === null ? ['the meta range', ''] : [bound(start, '-∞'), bound(end, '∞')]
    return [
      rangeLink(id),
      ...span,
      leader === null ? badge('no leader') : `node ${leader}`,
      replicas.map(replica).join(', '),
      count(commit),
    ]
  })
  const withLeader = ranges.filter(({ leader }) => leader !== null).length
  const body = html`<p>${nodes.filter(({ up }) => up).length} of ${nodes.length} nodes are up, ${count(withLeader)} of ${count(ranges.length)} ranges have a leader. <span class="dim">Cluster ${cluster}</span></p>
<h2>Nodes</h2>${table(['Node', 'Address', 'State', 'Replicas', 'Leaders', 'Uptime', 'Security'], nodeRows)}
<h2>Ranges</h2>${table(['Range', 'Start', 'End', 'Leader', 'Replicas on nodes', 'Commit index'], rangeRows)}
<p>${to < ranges.length && link('/cluster', { from: to }, 'More ranges')}</p>`
  return { title: 'Cluster', body }
}

/** Shows the hosts of all apps, with the shards and tasks that each one has. */
export async function hostsPage({ db }: ConsoleRequest): Promise<Page> {
  const hosts = await readHosts(db, await readApps(db), Date.now())
  const rows = hosts
    .sort((a, b) => Number(b.up) - Number(a.up))
    .map((host) =>
      [
        host.app,
        lines([host.host, html`<span class="dim">${host.address}</span>`]),
        [badge(host.up ? 'up' : 'down'), !host.up && ` for ${count(Math.round(host.seenMs / 1_000))} s`],
        lines(
          host.entityTypes.map(({ type, schemaVersion }) =>
            schemaVersion === 1 ? type : `${type}, version ${schemaVersion}`,
          ),
        ),
        count(host.shards),
        count(host.entities),
        lines(
          Object.entries(host.tasks).map(
            ([task, { running, concurrency }]) => `${task}: ${running} of ${count(concurrency)}`,
          ),
        ),
        lines(Object.entries(host.queued).map(([task, queued]) => `${task}: ${count(queued)}`)),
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
  return {
    title: 'Hosts',
    body: table(
      headings,
      rows,
      'No hosts. A process becomes a host by passing entities, workflows, tasks or consumers to createApp.',
    ),
  }
}
