import { readApps, readHosts } from '../../host/inspect/lists.js'
import { html } from '../html.js'
import { badge, count, lines, link, type Page, table } from '../layout.js'
import { PAGE_ROWS, type Visit } from '../visit.js'
import { rangeLink } from './placement.js'

export async function clusterPage(visit: Visit): Promise<Page> {
  const { cluster, nodes, ranges } = await visit.db.cluster.status()
  const from = visit.number('from') ?? 0
  const to = from + PAGE_ROWS
  const nodeRows = nodes.map(({ id, address, up, security, replicas, leaders, uptimeMs }) => {
    const uptime = uptimeMs !== null && `${count(Math.floor(uptimeMs / 60_000))} min`
    return [id, address, badge(up ? 'up' : 'no answer'), count(replicas), count(leaders), uptime, security]
  })
  const bound = (key: unknown, open: string) => (key === null ? open : html`<code>${JSON.stringify(key)}</code>`)
  const rangeRows = ranges.slice(from, to).map(({ id, start, end, leader, replicas, states }) => {
    const commit = Math.max(0, ...states.map((state) => state.commit))
    const replica = (node: number) => {
      const state = states.find((each) => each.node === node)
      if (!state?.hasState) return `${node} (${state === undefined ? 'no answer' : 'no state'})`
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
  const led = ranges.filter(({ leader }) => leader !== null).length
  const body = html`<p>${nodes.filter(({ up }) => up).length} of ${nodes.length} nodes answer, ${count(led)} of ${count(ranges.length)} ranges have a leader. <span class="dim">Cluster ${cluster}</span></p>
<h2>Nodes</h2>${table(['Node', 'Address', 'State', 'Replicas', 'Leaders', 'Up for', 'Security'], nodeRows)}
<h2>Ranges</h2>${table(['Range', 'Start', 'End', 'Leader', 'Replicas on nodes', 'Entries'], rangeRows)}
<p>${to < ranges.length && link('/cluster', { from: to }, 'More ranges')}</p>`
  return { title: 'Cluster', body }
}

export async function hostsPage({ db }: Visit): Promise<Page> {
  const hosts = await readHosts(db, await readApps(db), Date.now())
  const rows = hosts
    .sort((a, b) => Number(b.up) - Number(a.up))
    .map((host) =>
      [
        host.app,
        lines([host.host, html`<span class="dim">${host.address}</span>`]),
        [badge(host.up ? 'up' : 'gone'), !host.up && ` for ${count(Math.round(host.seenMs / 1_000))} s`],
        lines(host.entityTypes.map(({ type, schemaVersion }) => (schemaVersion === 1 ? type : `${type}, shape ${schemaVersion}`))),
        count(host.shards),
        count(host.entities),
        lines(
          Object.entries(host.tasks).map(([task, { running, concurrency }]) => `${task}: ${running} of ${count(concurrency)}`),
        ),
        lines(Object.entries(host.queued).map(([task, queued]) => `${task}: ${count(queued)}`)),
      ].map((cell, column) => (host.up || column < 4) && cell),
    )
  const headings = ['App', 'Host', 'State', 'Kinds', 'Groups', 'In memory', 'Tasks running', 'Tasks queued']
  return { title: 'Hosts', body: table(headings, rows, 'None. A process becomes a host by open(db, { app, runs }).') }
}
