import type { Holdfast } from '../../../client/types.js'
import type { AppLimits } from '../../../app/entity/limits.js'
import type { App, AppDefinitions, AppOptions } from '../../../app/host/types.js'

export interface SimulatedAppOptions extends AppOptions {
  /**
   * Bounds that differ from those of production.
   * @internal
   */
  readonly limits?: Partial<AppLimits> | undefined
}

/** 'apps': the other hosts and all callers. */
export type PartitionedFrom = 'everything' | 'nodes' | 'apps' | 'hosts' | 'callers'

/**
 * An app in a simulated process of its own. `close` stops it in order, as on SIGTERM. Handles belong to the process in
 * which they were made: once it has crashed, their calls never end. Test through `cluster.app` where hosts crash.
 */
export interface SimulatedHost extends App {
  /** The client of its present process. */
  readonly db: Holdfast
  /** What all its processes have logged, oldest first, each line as 'warn: text'. */
  readonly logs: readonly string[]
  /** Like kill -9. */
  crash(): void
  /**
   * Crashes it, if it runs, and starts a new process with a new name at the same address; with other `runs` that is a
   * deploy. Resolves once the app is open, or the process has crashed again.
   */
  restart(options?: AppDefinitions): Promise<void>
  /** Like SIGSTOP, until `resume`. */
  pause(): void
  resume(): void
  /** Cuts it off in both directions (default: from everything), also over restarts. Returns a function that ends that. */
  partition(from?: PartitionedFrom): () => void
  /** From now on its wall clock is this many milliseconds ahead; negative: behind. */
  skewClock(ms: number): void
}
