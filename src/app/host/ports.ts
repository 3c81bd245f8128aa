import type { Principal } from '../../common/access/principal.js'
import type { Clock, Logger, Random } from '../../common/base/ports.js'
import type { ClientCore } from '../../client/core.js'
import type { Holdfast } from '../../client/types.js'
import type { AppLimits } from '../entity/limits.js'
import type { EntityKey } from '../entity/rows.js'

/** One end of a stream of frames: they arrive whole and in order, or not at all from some point on. */
export interface HostConnection {
  /** May be called before the connection is established. A frame has less than 4 MiB. */
  send(frame: Uint8Array): void
  /** Frames sent before still arrive if they can. No events follow at this end. */
  close(): void
}

/** Never called from within `connect`, `send` or `close`. */
export interface HostConnectionEvents {
  onFrame(frame: Uint8Array): void
  /** The connection was refused, broke, or was closed by the other end. Called at most once, and last. */
  onClose(error: Error): void
}

export interface HostListener {
  /** What others pass to `connect`. */
  readonly address: string
  close(): Promise<void>
}

/** Streams between callers and hosts. Pings and batching are done above it. */
export interface HostNetwork {
  /** Without a `principal` nothing is checked. */
  listen(accept: (connection: HostConnection, principal?: Principal) => HostConnectionEvents): Promise<HostListener>
  connect(address: string, events: HostConnectionEvents): HostConnection
}

/** Is told whose code is running, to park an entity whose code never returns. Calls are not nested. */
export interface Watchdog {
  enter(entity: EntityKey): void
  leave(): void
}

export const noWatchdog: Watchdog = { enter() {}, leave() {} }

/** The outside world of a host or caller. The wall clock decides nothing. */
export interface AppPorts {
  readonly db: Holdfast
  /** Of the same client. */
  readonly versions: Pick<ClientCore, 'seen' | 'see'>
  /** Of that client, if it has TLS and is no host of the app. */
  readonly user?: string | undefined
  readonly clock: Clock
  /** Also the source of the names of hosts and the ids of calls: no two processes may get the same numbers. */
  readonly random: Random
  readonly network: HostNetwork
  readonly watchdog: Watchdog
  readonly logger: Logger
  readonly limits: AppLimits
}
