import type { Clock } from '../../common/base/ports.js'
import type { Certificates } from '../../common/security/certificates.js'
import type { ClientServer } from '../api/client-server.js'
import type { OpenNode } from '../node/open-node.js'
import { realClock } from '../node/real-ports.js'
import type { PeerServer } from '../peers/peer-server.js'
import { nodeGauges } from './gauges.js'
import type { MonitoringSource } from './http.js'
import { LoopMonitor } from './loop-monitor.js'
import type { NodeMetrics } from './metrics.js'
import { type NodePhase, type Readiness, readinessOf } from './readiness.js'

const NO_REPLIES = { replies() {}, isAwaited: () => false }

/**
 * Answers the health probes and metrics scrapes of a node. `startNode` sets the public fields as it opens each
 * component.
 */
export class NodeMonitor implements MonitoringSource {
  phase: NodePhase = 'starting'
  open: OpenNode | null = null
  clients: ClientServer | null = null
  peerServer: PeerServer | null = null
  certificates: Certificates | null = null
  readonly #metrics: NodeMetrics
  readonly #isMember: () => boolean
  readonly #loop: LoopMonitor

  constructor(deps: { metrics: NodeMetrics; isMember: () => boolean }) {
    this.#metrics = deps.metrics
    this.#isMember = deps.isMember
    this.#loop = new LoopMonitor(deps.metrics, realClock)
    deps.metrics.addGauges(nodeGauges(this))
  }

  /** The clock to pass to the store, so that its loop iterations are measured. */
  get clock(): Clock {
    return this.#loop.clock
  }

  /** Until the store is open there is no main loop to check, and responding at all shows that the process is alive. */
  async live(): Promise<boolean> {
    const { open } = this
    // Submitting an empty list of requests makes an idle loop run one iteration.
    return open === null || this.#loop.isRunning(() => open.store.submit([], NO_REPLIES))
  }

  ready(stats = this.open?.store.stats() ?? null): Readiness {
    return readinessOf({ phase: this.phase, isMember: this.#isMember(), stats })
  }

  metrics(): Promise<string> {
    return this.#metrics.render()
  }
}
