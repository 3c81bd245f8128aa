import type { App, AppDefinitions, AppOptions } from '../../../app/model/app-types.js'
import type { AppLimits } from '../../../app/model/entity/limits.js'
import type { AppPorts, Assignment } from '../../../app/runtime/base/ports.js'
import type { Holdfast } from '../../../client/types.js'
import type { Duration } from '../../../common/base/duration.js'

/** The options of `cluster.host` and `cluster.app`, which are those of `createApp`. */
export interface SimulatedAppOptions extends AppOptions {
  /**
   * Replays a workflow function whenever it resumes, and once more when it ends, so that nondeterministic code makes its
   * run stuck at once. With `false`, the host caches suspended functions and retries their faults, as in production.
   * @defaultValue true
   */
  readonly checkReplay?: boolean | undefined
  /**
   * Overrides of the production limits.
   * @internal
   */
  readonly limits?: Partial<AppLimits> | undefined
  /**
   * The generation of a host that a simulated runner has started.
   * @internal
   */
  readonly generation?: number | undefined
  /**
   * The release of such a host.
   * @internal
   */
  readonly deploy?: AppPorts['deploy']
  /**
   * Stands for `HOLDFAST_QUEUE_KEYS_SINCE`.
   * @internal
   */
  readonly queueKeysSinceMs?: number | undefined
  /**
   * Creates the assignment of such a host, for each of its processes.
   * @internal
   */
  readonly assign?: ((ports: AppPorts) => Assignment) | undefined
}

/** What {@link SimulatedHost.partition} separates a host from. `'apps'` means both the other hosts and all callers. */
export type PartitionedFrom = 'everything' | 'nodes' | 'apps' | 'hosts' | 'callers'

/**
 * An app host in a simulated process of its own. `close` shuts it down gracefully, as on SIGTERM. A handle belongs to
 * the process that created it, so its calls never settle after that process has crashed. In tests that crash hosts,
 * make calls through `cluster.app` instead.
 */
export interface SimulatedHost extends App {
  /** The store client of the host's current process. */
  readonly db: Holdfast
  /** Everything that the host has logged across restarts, oldest first, as lines such as `'warn: text'`. @diagnostic */
  readonly logs: readonly string[]
  /** Kills the host's process, like `kill -9`. */
  crash(): void
  /**
   * Crashes the host if it is running, and starts a new process with a new host name at the same address. Pass other
   * definitions to simulate a deploy. Resolves once the app is ready, or the new process has crashed.
   */
  restart(options?: AppDefinitions): Promise<void>
  /** Suspends the host until `resume`, like SIGSTOP. */
  pause(): void
  /** Resumes a paused host, like SIGCONT. */
  resume(): void
  /**
   * Partitions the host in both directions, by default from everything. The partition survives restarts. Returns a
   * function that ends it.
   */
  partition(from?: PartitionedFrom): () => void
  /** Sets how far the host's wall clock is ahead. A negative offset sets it back. */
  skewClock(offset: Duration): void
}
