const KiB = 1024
const MiB = 1024 * KiB

const defaults = {
  /** A commit of an entity, a snapshot with what it owes, the arguments of a call, the value of a view. */
  rowBytesMax: 900 * KiB,
  /** A snapshot is written once the commits since the last one outweigh it, and have at least this size. */
  snapshotAfterBytes: 4 * KiB,
  /** Steps of a group are gathered into one batch up to this size (one larger step still travels alone). */
  commitBytesMax: 1 * MiB,
  commitRowsMax: 990,
  /** Calls and queries that wait in one group; above it new ones are refused with OVERLOADED. */
  shardCallsMax: 10_000,
  /** Over all groups of a host, each: waiting arguments and rows; answers to queries; watchers' steps; their arguments. */
  hostBytesMax: 128 * MiB,
  /** Open calls and queries of one caller; above it they fail with OVERLOADED. */
  callerCallsMax: 131_072,
  callerBytesMax: 256 * MiB,
  /** Calls to one entity that travel in one request. */
  requestCallsMax: 1_000,
  /** Requests, replies and frames are cut near this size (one larger item still travels alone). */
  messageBytesTarget: 1 * MiB,
  /** Entities in the memory of a host; above it the least recently used ones leave. */
  activationsMax: 100_000,
  /** The same for the size of their snapshots. */
  activationBytesMax: 256 * MiB,
  /** States kept as objects, by the size of their snapshots. The others, unless busy, are decoded for each use. */
  unpackedBytesMax: 16 * MiB,
  /** An entity that was not used for this long leaves memory. */
  idleMs: 60_000,
  /** Ids of calls stay in memory for once to twice this time; older ones are searched in the log. */
  recentCallsMs: 2_000,
  /** An idempotency key is searched among this many commits; the outcome of an older one is unknown. */
  keySearchCommitsMax: 50_000,
  /** Logs that a host reads at the same time, besides one per group. */
  logReadsMax: 128,
  /** Steps kept for watchers that lag, per view and arguments. */
  feedStepsMax: 64,
  feedBytesMax: 1 * MiB,
  /** Different views and arguments that are watched at one entity: each is computed at every step. */
  entityFeedsMax: 1_000,
  /** Watchers that wait at one host. */
  watchersMax: 100_000,
  /** This many failures in a row park an entity. */
  failuresMax: 5,
  /** How far the time of a call may be ahead of the host's. */
  callTimeAheadMsMax: 2_000,
  /** Times in the wake index are rounded down to this, and hosts read the index this often. Equal on all hosts. */
  timerIndexPeriodMs: 60_000,
  /** Index entries of busy runs that wait in the head of a group. */
  bufferedIndexEntriesMax: 128,
  /** Tasks that the groups of a host owe. Above it the keys that have most can start no runs; above twice that, none. */
  pendingTasksMax: 500_000,
  /** Results that a worker has yet to deliver; above it, or above `hostBytesMax`, it takes no more tasks. */
  reportsMax: 10_000,
  /** If no host has offered a task for this long, the runs that wait for it count as stuck. */
  noWorkerMs: 10_000,
  /** Entities whose commits one part of a consumer has set aside. With more it stops at the commit that fails. */
  deadLetterEntitiesMax: 256,
} as const

export type AppLimitName = keyof typeof defaults

/** The bounds of hosts and callers; sizes in bytes. Simulations draw them small. */
export interface AppLimits extends Readonly<Record<AppLimitName, number>> {
  /** Called when a limit is reached. For statistics only. */
  onHit(limit: AppLimitName): void
  /** Whether `amount` is above the limit; calls `met` if so. */
  exceeds(limit: AppLimitName, amount: number): boolean
}

/** The limits of production. */
export const appLimits: AppLimits = {
  ...defaults,
  onHit() {},
  exceeds(limit, amount) {
    const isAbove = amount > this[limit]
    if (isAbove) this.onHit(limit)
    return isAbove
  },
}
