import type { StoreStats } from '../store/replicas/stats.js'
import type { Lag } from '../store/replicas/quiescence/replica-counters.js'
import type { Certificates } from '../common/security/certificates.js'
import type { ClientStats, ClientServer } from './api/client-server.js'
import type { PeerServer } from './peers/peer-server.js'
import type { Readiness } from './health.js'
import type { SampledGauge } from './metrics.js'
import type { OpenNode } from './node.js'

/** The parts of a node that gauges read; null until they are open. */
export interface Watched {
  readonly open: OpenNode | null
  readonly clients: ClientServer | null
  readonly peerServer: PeerServer | null
  readonly certificates: Certificates | null
  ready(figures: StoreStats): Readiness
}

/** Gauges that are computed when metrics are requested; 0 until the node is open. */
export function nodeGauges(watched: Watched): Readonly<Record<string, SampledGauge>> {
  let scraped: StoreStats | null = null
  const figures = <Value>(value: (figures: StoreStats) => Value, closed: Value): Value => {
    const { open } = watched
    if (open === null) return closed
    // They take a walk over the replicas with work in hand, and all gauges of a scrape are sampled in one tick.
    if (scraped === null)
      setImmediate(() => {
        scraped = null
      })
    scraped ??= open.store.stats()
    return value(scraped)
  }
  const store = (help: string, value: (figures: StoreStats) => number): SampledGauge => ({
    help,
    sample: () => figures(value, 0),
  })
  const lag = (help: string, value: (figures: StoreStats) => Lag): SampledGauge => ({
    help,
    label: 'over_ranges',
    sample: () => ({ ...figures(value, { sum: 0, max: 0 }) }),
  })
  const client = (help: string, value: (figures: ClientStats) => number): SampledGauge => ({
    help,
    sample: () => {
      const { clients } = watched
      return clients === null ? 0 : value(clients.stats())
    },
  })
  return {
    certificate_expiry_seconds: {
      help: "Time until this node's certificate or authority expires; +Inf without TLS",
      sample: () => Math.floor(((watched.certificates?.expiresMs ?? Number.POSITIVE_INFINITY) - Date.now()) / 1_000),
    },
    ready: store('1: /readyz says yes', (now) => (watched.ready(now).ready ? 1 : 0)),
    replicas: store('Replicas on this node', ({ replicas }) => replicas),
    replicas_resting: store('Replicas that are idle, and need no heartbeats', ({ quiescent }) => quiescent),
    leaders: store('Ranges that this node leads', ({ leaders }) => leaders),
    ranges_without_leader: store('Ranges here whose leader is not known', ({ leaderless }) => leaderless.length),
    queue_proposals: store('Writes waiting or on their way through the log', ({ proposals }) => proposals),
    queue_proposal_bytes: store('Bytes of these writes', ({ proposalBytes }) => proposalBytes),
    queue_reads: store('Reads waiting to be confirmed or applied', ({ reads }) => reads),
    queue_cold_reads: store('Reads waiting for the disk', ({ coldReads }) => coldReads),
    queue_frames: store('Frames of other nodes not looked at yet', ({ frames }) => frames),
    disk_full: store('1: no room for writes', ({ diskFull }) => (diskFull ? 1 : 0)),
    overlay_bytes: store('Applied and not yet in the state database', ({ writeBufferBytes }) => writeBufferBytes),
    log_bytes: store('Size of all log segments', ({ walBytes }) => walBytes),
    uncommitted_entries: lag('Entries in the log not known to be committed', ({ uncommitted }) => uncommitted),
    unapplied_entries: lag('Committed entries not applied yet', ({ unapplied }) => unapplied),
    history_held_seconds: store(
      'By how much reads hold the history of a range led here back',
      ({ historyHeldMs }) => historyHeldMs / 1_000,
    ),
    clock_ahead_seconds: store(
      "How far this node's clock is ahead of the nodes' median",
      ({ clockAheadMs }) => clockAheadMs / 1_000,
    ),
    snapshots_open: {
      help: 'Snapshots of replicas on their way in or out',
      label: 'direction',
      sample: () => ({ ...figures(({ snapshots }) => snapshots, { in: 0, out: 0 }) }),
    },
    client_connections: client('Open connections of clients', ({ connections }) => connections),
    client_requests: client('Requests without an answer', ({ requests }) => requests),
    client_request_bytes: client('Bytes of these requests', ({ requestBytes }) => requestBytes),
    client_reply_bytes: client('Bytes of answers that clients have not taken yet', ({ replyBytes }) => replyBytes),
    peer_connections: {
      help: 'Connections to and from other nodes',
      label: 'direction',
      sample: () => ({
        out: watched.open?.peers.stats().connections ?? 0,
        in: watched.peerServer?.connections ?? 0,
      }),
    },
    peer_unsent_bytes: {
      help: 'Bytes given to connections to other nodes that have not left yet',
      sample: () => watched.open?.peers.stats().unsentBytes ?? 0,
    },
  }
}
