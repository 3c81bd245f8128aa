/** The interfaces through which an app reaches the network, the store, the clock and user code. */

import type { ClientCore } from '../../../client/core.js'
import type { Holdfast } from '../../../client/types.js'
import type { Principal } from '../../../common/access/principal.js'
import type { Clock, Logger, Random } from '../../../common/base/ports.js'
import type { LogFields } from '../../model/entity/calls/log-fields.js'
import type { Deploy } from '../../model/entity/deploy.js'
import type { AppLimits } from '../../model/entity/limits.js'
import type { BlockedJob, EntityKey } from '../../model/entity/rows.js'
import type { TimeLimit } from '../../model/entity/views/view.js'
import type { AsyncContext } from '../../model/workflow/api/task.js'
import type { HostScheduler } from './host-scheduler.js'
import type { TaskIsolation } from './isolation.js'
import type { HostMetrics } from './metrics.js'
import type { OperationStats } from './operations.js'
import type { Tracer } from './tracing.js'

/** One end of a stream of frames. Frames arrive complete and in order until the connection breaks. */
export interface HostConnection {
  /** Sends a frame of less than 4 MiB. May be called before the connection is established. */
  send(frame: Uint8Array): void
  /** Closes the connection after trying to flush the frames already sent. This end receives no further events. */
  close(): void
}

/** The callbacks of a connection. They are never called synchronously from `connect`, `send` or `close`. */
export interface HostConnectionEvents {
  onFrame(frame: Uint8Array): void
  /** The connection was refused, broke, or was closed by the other end. Called at most once, and last. */
  onClose(error: Error): void
}

export interface HostListener {
  /** The address that other processes pass to `connect`. */
  readonly address: string
  close(): Promise<void>
}

/** The transport between callers and hosts. Pings and batching are implemented on top of it. */
export interface HostNetwork {
  /** Accepts connections. Permissions are checked only on connections that have a `principal`. */
  listen(accept: (connection: HostConnection, principal?: Principal) => HostConnectionEvents): Promise<HostListener>
  connect(address: string, events: HostConnectionEvents): HostConnection
}

/** One call of a task, a consumer or an HTTP hook, including all the asynchronous work that it starts. */
export interface HandlerScope {
  /** Names the handler and its input in logs. */
  readonly description: string
  readonly timeoutMs: number
  /** Labels what is logged or printed in this scope, in a deployed app. */
  readonly logFields?: LogFields | undefined
  /** For a task, what the watchdog needs to record a failed attempt. */
  readonly job?: Pick<BlockedJob, 'name' | 'host' | 'maxAttempts'>
  /** Set for an HTTP hook, which needs the `AsyncLocalStorage` values of its request. */
  readonly keepsCallerContext?: true
  /**
   * Set for a step whose code is inline in a workflow function. It starts with that function's `AsyncLocalStorage`
   * values.
   */
  readonly asyncContext?: AsyncContext | undefined
  /** Set if the scope must know for certain which rejections are its own. That slows promises down while it runs. */
  readonly tracesPromises?: true
  /**
   * Receives the reason of a promise that was rejected without a handler, possibly after the call has ended. Unless it
   * `isOwn`, other code may have made the promise.
   */
  onUnhandledRejection(error: unknown, origin: { readonly isOwn: boolean }): void
}

/**
 * One execution of an entity's handler. If it hangs, this identifies the input to refuse from then on, so that the
 * entity as a whole need not be stopped.
 */
export interface Invocation {
  /** For example `the command add`. */
  readonly handler: string
  /** The encoded arguments, the full name of a timer, or the id of a rejected message. */
  readonly input: Uint8Array | string
  /**
   * Set for timers and for the periodic ticks of a real-time entity. No client has chosen their input, so if they hang,
   * the deployed code is at fault.
   */
  readonly isScheduled?: true
  /** Set if the code will be interrupted before it blocks its host. */
  readonly timeLimit?: TimeLimit | undefined
  /** Labels what the handler prints, if it runs for a workflow run. */
  readonly logFields?: LogFields | undefined
}

/**
 * Runs user code in a clean async context. Requests are batched, so the code would otherwise see the
 * `AsyncLocalStorage` values of an unrelated caller. It also tells the watchdog whose code is running.
 */
export interface UserCodeRunner {
  /** Runs the synchronous code of an entity. Calls do not nest. */
  runEntity<T>(entity: EntityKey, action: () => T, invocation?: Invocation): T
  runHandler<T>(scope: HandlerScope, action: () => T): T
  /** Missing without a watchdog, as in the simulator. */
  readonly timeLimit?: TimeLimit | undefined
  /** The CPU time that the process has used so far. Missing in the simulator. */
  cpuTimeMs?(): number
}

/** Ties a deployed host to its app's plan, so that it takes no work after it has been replaced (decision 0086). */
export interface Assignment {
  /** The host's id in the plan. */
  readonly id: number
  /** Whether the host has read the plan recently enough to take new work. */
  hasLease(): boolean
  /** Reads the plan, and returns whether it still wants this host. */
  isPlanned(): Promise<boolean>
}

/**
 * Everything that a host or caller needs from its environment, injected so that the simulator can replace it. No
 * decision depends on the wall clock.
 */
export interface AppPorts {
  readonly db: Holdfast
  /** Reads and advances the highest store version that `db` has seen. */
  readonly versions: Pick<ClientCore, 'seen' | 'see'>
  /** The user that `db` is authenticated as. Undefined without TLS, or if the user has the app's host permission. */
  readonly user?: string | undefined
  readonly clock: Clock
  /** Decides when work gets the event loop. The HTTP services of the app share it. */
  readonly scheduler: HostScheduler
  /** Also generates host names and call ids, so no two processes may get the same sequence. */
  readonly random: Random
  readonly network: HostNetwork
  readonly userCode: UserCodeRunner
  readonly logger: Logger
  /** Counts the outcomes of the user's code. The HTTP services of the app share it. */
  readonly operations: OperationStats
  /** Undefined unless the host exports metrics. */
  readonly metrics?: HostMetrics | undefined
  /** Undefined unless tracing is on. */
  readonly tracer?: Tracer | undefined
  /** Without it, as in the simulator, isolated tasks run in this process. */
  readonly isolation?: TaskIsolation | undefined
  /**
   * If a runner has started this host for a deploy, this is the deploy's generation. Undefined on a self-managed host.
   */
  readonly generation?: number | undefined
  /** Undefined on a self-managed host. Whatever is stored or sent must use `Directory.deploy` instead. */
  readonly deploy?: Deploy | undefined
  /** The name that a runner has given this host. Undefined on a self-managed host. */
  readonly hostName?: string | undefined
  /**
   * Set in tests and development, to expose nondeterminism early. Workflow functions are then replayed whenever they
   * resume or end, and their runs stop for repair at the first fault instead of retrying.
   */
  readonly checksReplay?: boolean | undefined
  /** A starting host need not keep the queue keys of the runs that began before this time. See queue-check.ts. */
  readonly queueKeysSinceMs?: number | undefined
  /** Set under `holdfast dev`, where pauses between the handovers of shards would keep old code answering after a save. */
  readonly handsOverAtOnce?: boolean | undefined
  /** Undefined on a self-managed host. */
  readonly assignment?: Assignment | undefined
  /** Without it, as in the simulator, a host stores no error groups. */
  readonly errorGroups?: ErrorGroupOptions | undefined
  readonly limits: AppLimits
}

/** What a host needs to know about its process, to sort its errors into groups. */
export interface ErrorGroupOptions {
  /** The folders whose stack frames are Holdfast's own. */
  readonly libraryPaths: readonly string[]
  /** The secrets that the app's logs mask, in all their spellings. Longer ones come first. */
  readonly maskedTexts: readonly string[]
  /** Undefined on a self-managed host. */
  readonly release?: number | undefined
}
