import type { Clock } from '../common/base/ports.js'
import type { Certificates } from '../common/security/certificates.js'
import type { ClientServer } from './api/client-server.js'
import type { PeerServer } from './peers/peer-server.js'
import { nodeGauges } from './gauges.js'
import { type Phase, type Readiness, readinessOf } from './health.js'
import type { HttpPages } from './http.js'
import { LoopWatch } from './loop-watch.js'
import type { NodeMetrics } from './metrics.js'
import type { OpenNode } from './node.js'
import { watchProcess } from './process-metrics.js'
import { realClock } from './real-ports.js'

const nobody = { replies() {}, isAwaited: () => false }

/** State of the node for monitoring. Its fields are set while the node starts. */
export class Watch implements HttpPages {
  phase: Phase = 'starting'
  open: OpenNode | null = null
  clients: ClientServer | null = null
  peerServer: PeerServer | null = null
  certificates: Certificates | null = null
  readonly #metrics: NodeMetrics
  readonly #isMember: () => boolean
  readonly #loop: LoopWatch
  readonly #stopWatching: () => void

  constructor(parts: { metrics: NodeMetrics; isMember: () => boolean }) {
    this.#metrics = parts.metrics
    this.#isMember = parts.isMember
    this.#loop = new LoopWatch(parts.metrics, realClock)
    this.#stopWatching = watchProcess(parts.metrics)
    parts.metrics.addGauges(nodeGauges(this))
  }

  /** Clock for the store, which measures its turns. */
  get clock(): Clock {
    return this.#loop.clock
  }

  /** Until the store is open there is no main loop, and an answer proves that the process runs. */
  async live(): Promise<boolean> {
    const { open } = this
    return open === null || this.#loop.runs(() => open.store.submit([], nobody))
  }

  ready(figures = this.open?.store.stats() ?? null): Readiness {
    return readinessOf({ phase: this.phase, isMember: this.#isMember(), figures })
  }

  metrics(): Promise<string> {
    return this.#metrics.print()
  }

  get metricsType(): string {
    return this.#metrics.contentType
  }

  close(): void {
    this.#stopWatching()
  }
}
