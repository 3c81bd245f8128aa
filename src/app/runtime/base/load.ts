/** What a host of a deployed app reports to its runner. The reports decide how many hosts the app gets. */
export interface HostLoad {
  /** The host's name in the app's registry. */
  readonly name: string
  /** How long the host has been open. */
  readonly uptimeMs: number
  /** How long the host has had no request, socket, watcher, result waiter or task, at most since it opened. */
  readonly idleMs: number
  /** The fraction of the last second in which the event loop was busy. */
  readonly utilization: number
  /** By task id, the number of attempts that run on this host. Zeros are omitted. */
  readonly running: Readonly<Record<string, number>>
  /** By task id, the number of attempts that this host's workflow runs have waiting for a free worker. */
  readonly queued: Readonly<Record<string, number>>
  /**
   * How much of its room for connected browsers the host has used, by the limit that is closest. At 1 it refuses watches or
   * sockets, or runs out of memory.
   */
  readonly fullness: number
  /** The long polls that wait on this host. A watched list or view has one for each server of its browsers. */
  readonly watchers?: number
  /** The DNS names and IP addresses in the certificate of its gateway, if that has TLS. */
  readonly certificateNames?: readonly string[]
  /** The measured memory of the subprocesses of its isolated tasks, in MiB. */
  readonly subprocessMb?: number
  /** Describes an index that is new in the host's release, while it and the earlier hosts are building it. */
  readonly awaitedIndex?: string
  /** The host is closing, accepts no tasks, and has handed over all shards that another host can take. */
  readonly isDraining: boolean
}
