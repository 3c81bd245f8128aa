import type { RunnerRow } from '../deploy/rows.js'

export interface RunnerOptions extends RunnerRow {
  /** Must differ for every start of a runner, for example the machine's name with a random suffix. */
  readonly name: string
  /**
   * The longest that a stopping host waits for its running tasks and HTTP requests.
   *
   * @defaultValue 15 minutes
   */
  readonly maxGraceMs?: number | undefined
}

/** The demand of one app. Only the app's scaler reports it, so a sum over all runners counts each app once. */
export interface AppDemand {
  readonly app: string
  readonly isPaused: boolean
  readonly hosts: number
  /** The number of further hosts for which no runner has memory, or an idle core. */
  readonly unplacedHosts: number
  /** The memory of all those hosts. Its sum, divided by the memory of one runner, is the number of runners needed. */
  readonly wantedMemoryMb: number
  readonly runningTasks: number
  readonly queuedTasks: number
  /** The number of consecutive crashes. */
  readonly crashes: number
}

/** Starts and stops the hosts of deployed apps on one machine. */
export interface Runner {
  /** The memory that this runner's hosts have reserved. */
  readonly reservedMemoryMb: number
  /** How many hosts of each app have crashed on this runner. */
  readonly crashes: ReadonlyMap<string, number>
  /** Lists the apps whose scaler this runner currently is. */
  demand(): AppDemand[]
  /**
   * Returns the ready hosts of an app that this runner can reach, in the order in which a new connection should try them.
   * If there are none, it wakes the app and waits. Resolves with an empty list once `signal` aborts, or the runner has
   * closed, or is cut off from the store or from all of them.
   */
  httpAddresses(app: string, signal: AbortSignal): Promise<readonly HostGateway[]>
  /**
   * Returns why a load balancer should send its requests to other runners, or null if it may use this one. Without `app`,
   * the answer depends on no app.
   */
  whyNotReady(app?: string): string | null
  /** Whether another runner has an HTTP port for the app, and is not shutting down. */
  hasHttpPeer(app: string): boolean
  /**
   * Lets other runners replace this one's hosts, stops them, and unregisters. Kills what remains after `timeoutMs`. It
   * goes on finding hosts for connections until `drained` resolves.
   */
  close(timeoutMs: number, drained?: Promise<unknown>): Promise<void>
}

/** Where a host serves HTTP. */
export interface HostGateway {
  readonly address: string
  /** See `proxyPreamble`. */
  readonly proxyKey?: string | undefined
  /** Aborts when the host, or this runner, is declared dead. Its connections would then wait for ever. */
  readonly lost: AbortSignal
}
