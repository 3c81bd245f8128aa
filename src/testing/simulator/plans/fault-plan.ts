import type { LimitValues } from '../../../common/base/limits.js'
import type { AwaitedPhase } from '../faults/phases.js'
import type { DiskPart } from '../world/disk.js'
import type { LinkQuality } from '../world/network.js'
import type { PlacementAction } from './placement-actions.js'
import type { RareChances } from './rare-paths.js'

/** The node that a fault affects: a node id, or `'leader'` for the node that leads the most ranges at that time. */
export type FaultTarget = number | 'leader'

/**
 * The ways in which a disk can lose data.
 *
 * - 'wiped': the disk is replaced with an empty one.
 * - 'state lost': the state database is deleted.
 * - 'entry corrupt': the payload of a Raft entry has a flipped bit or an unreadable block.
 * - 'log corrupt': any part of the WAL has a flipped bit or an unreadable block.
 * - 'record corrupt': a record of the state database has a flipped bit.
 * - 'record hidden': a corrupt index block of the state database hides a record. This is detected when the database is
 *   next opened.
 * - 'snapshot corrupt': a partly received snapshot on a running node has a flipped bit.
 * - 'rolled back': the disk is replaced with an older copy of itself.
 */
export type DiskFaultMode =
  | 'wiped'
  | 'state lost'
  | 'entry corrupt'
  | 'log corrupt'
  | 'record corrupt'
  | 'record hidden'
  | 'snapshot corrupt'
  | 'rolled back'

/**
 * Which links a partition blocks.
 *
 * - `'isolate'`: between the target and all other nodes and clients.
 * - `'peers'`: between the target and the other nodes.
 * - `'clients'`: between the target and the clients.
 * - `'deaf'`: from the other nodes to the target, in that direction only.
 * - `'mute'`: from the target to the other nodes, in that direction only.
 * - `'pair'`: between the target and the node with the next id.
 * - `'halves'`: between a group of targets and the other nodes. With one target, it is the same as `'peers'`.
 * - `'bridge'`: between two halves of the other nodes. The target can reach both halves.
 * - `'ring'`: all links between nodes, except those between neighbouring ids.
 */
export type PartitionShape = 'isolate' | 'peers' | 'clients' | 'deaf' | 'mute' | 'pair' | 'halves' | 'bridge' | 'ring'

export const PARTITION_SHAPES: readonly PartitionShape[] = [
  'isolate',
  'peers',
  'clients',
  'deaf',
  'mute',
  'pair',
  'halves',
  'bridge',
  'ring',
]

/** When a fault occurs. Times are in milliseconds of virtual time from the start of the run. */
export interface FaultTiming {
  readonly atMs: number
  /** Duration, from when the fault took effect. */
  readonly forMs: number
  /**
   * From `atMs` on, the fault waits until the cluster is in this phase and the fault can take effect. Default: it takes
   * effect at `atMs` or never.
   */
  readonly during?: AwaitedPhase
  /**
   * How long the fault waits for its phase, or for its preconditions. With a phase, the default is 3,000. Without one,
   * data loss and torn writes wait for up to `forMs`, and other faults do not wait.
   */
  readonly waitMs?: number
}

/** The effect of a fault. */
export type FaultAction =
  /** The process is killed and the power fails: unsynced writes are lost. The node starts again after `forMs`. */
  | { readonly kind: 'crash'; readonly targets: readonly FaultTarget[] }
  /** Only the process is killed. Unsynced writes survive in the operating system's cache. */
  | { readonly kind: 'kill'; readonly targets: readonly FaultTarget[] }
  /** A crash that leaves the node's connections open, so the other ends notice only through timeouts. */
  | { readonly kind: 'off'; readonly target: FaultTarget }
  /** The node crashes during its nth disk operation from now, where n is `operations`. */
  | { readonly kind: 'crash after'; readonly target: FaultTarget; readonly operations: number }
  /** A crash during a WAL write, of which only the first part survives. The fault waits up to `forMs` for a write. */
  | { readonly kind: 'torn tail'; readonly target: FaultTarget }
  /**
   * The process is stopped and continued, as with SIGSTOP and SIGCONT. With `suspended`, its monotonic clock stops too,
   * as in a suspended virtual machine.
   */
  | { readonly kind: 'pause'; readonly targets: readonly FaultTarget[]; readonly suspended: boolean }
  /** A network partition. With `flapMs`, it is toggled on and off at that interval. */
  | {
      readonly kind: 'partition'
      readonly shape: PartitionShape
      readonly targets: readonly FaultTarget[]
      readonly flapMs?: number
    }
  /**
   * The node crashes, and its disk loses data before the next start. A majority of a range's voters must not lose data
   * at the same time, so the fault may wait up to `forMs` for the cluster to recover from earlier data loss.
   */
  | {
      readonly kind: 'disk fault'
      readonly mode: DiskFaultMode
      readonly target: FaultTarget
      /** Every node loses a different record, not just the target. Applies only to 'record hidden'. */
      readonly isEverywhere?: true
    }
  /** The disk is full. Writes fail, unless `reserveLeft` says which fraction of the node's reserve is still free. */
  | { readonly kind: 'full'; readonly target: FaultTarget; readonly reserveLeft?: number }
  /** The disk accepts operations but does not complete them. With `part: 'state'`, only the state database hangs. */
  | { readonly kind: 'hang'; readonly target: FaultTarget; readonly part?: DiskPart }
  /** Every fsync fails. The process must exit, and the unsynced data is lost at the next power failure. */
  | { readonly kind: 'fsync'; readonly target: FaultTarget }
  /** The node and the one with the next id get each other's WAL, and must refuse to start. */
  | { readonly kind: 'logs swapped'; readonly target: FaultTarget }
  /** The delay before each of the node's loop iterations is multiplied by `factor`. */
  | { readonly kind: 'slow'; readonly target: FaultTarget; readonly factor: number }
  /** The node is asked to transfer the leadership of all its ranges; it keeps running. */
  | { readonly kind: 'transfer'; readonly target: FaultTarget }
  /** A graceful restart: the node transfers its leaderships, stops, and starts again after `forMs`. */
  | { readonly kind: 'drain'; readonly target: FaultTarget }
  /** The node's wall clock is moved forward by `byMs`, and back after `forMs`. */
  | { readonly kind: 'clock'; readonly target: FaultTarget; readonly byMs: number }
  /**
   * Both clocks of the node run faster by the fraction `rate`, or slower if it is negative. Afterwards the wall clock
   * is corrected.
   */
  | { readonly kind: 'drift'; readonly target: FaultTarget; readonly rate: number }
  /** The link from the target to the node with the next id ('out'), or back ('in'), has this quality. */
  | {
      readonly kind: 'link'
      readonly target: FaultTarget
      readonly direction: 'in' | 'out'
      readonly quality: LinkQuality
    }
  /** Everything that the target sends ('out') or receives ('in') is held back and delivered when the fault ends. */
  | { readonly kind: 'clog'; readonly target: FaultTarget; readonly direction: 'in' | 'out' }
  /**
   * 'reset': all connections of the target are closed. 'half open': the target forgets the connections that others have
   * opened, and they are not notified.
   */
  | { readonly kind: 'connections'; readonly target: FaultTarget; readonly how: 'reset' | 'half open' }
  /** The target reads one frame every `everyMs` milliseconds. */
  | { readonly kind: 'slow reader'; readonly target: FaultTarget | 'clients'; readonly everyMs: number }
  /** All links have this quality. */
  | { readonly kind: 'links'; readonly quality: LinkQuality }
  /** Nodes join or leave, or replicas move. The cluster may reject the operator's request. */
  | { readonly kind: 'placement'; readonly action: PlacementAction; readonly target: FaultTarget }
  /** A client requests a split at this key of the workload. It takes effect if it succeeds. */
  | { readonly kind: 'split'; readonly key: string }

/** One fault of a plan. */
export type Fault = FaultTiming & FaultAction

/**
 * Everything that is random about a run, chosen before it starts. Plain data, which can be printed, saved, edited and
 * replayed.
 */
export interface FaultPlan {
  readonly nodes: number
  /** The number of replicas per range, initially placed on the first nodes. Default: one per node. */
  readonly replicas?: number
  /** Number of data ranges at the start. */
  readonly ranges: number
  readonly clients: number
  /** Number of simultaneous calls per client. Default 1. */
  readonly callers?: number
  /** The number of additional clients that repeatedly read all registers with stale reads. Default 0. */
  readonly readers?: number
  /** The number of additional clients that watch for changes. Default 0. */
  readonly watchers?: number
  /** Whether backups are made all the time, and restored at the end. Default false. */
  readonly backups?: boolean
  /** Whether further keys are written, split and deleted in cycles, so that their ranges merge. Default false. */
  readonly merges?: boolean
  /** How many minorities are down in turn after `healedMs`, while the others must serve every range. Default 0. */
  readonly outages?: number
  /** Maximum pause of a client between two calls, in milliseconds. */
  readonly thinkMsMax: number
  /** Number of keys that are written individually; some more are written in pairs. Default 16. */
  readonly registers?: number
  /** Values are padded to random sizes up to this number of bytes. Default 0: they are as short as possible. */
  readonly paddingBytesMax?: number
  readonly faults: readonly Fault[]
  /** From this time on there are no faults: all links are open, all nodes run. */
  readonly healedMs: number
  /** Offset of each node's wall clock, in milliseconds. */
  readonly clockOffsetsMs: readonly number[]
  /** Maximum duration of a WAL sync, in milliseconds. */
  readonly syncMsMax: number
  /** Quality of the links when no fault changes it. */
  readonly quality: LinkQuality
  /** Overrides of `simulatedLimits` for nodes and clients. Default: none. */
  readonly limits?: Partial<LimitValues>
  /** The probability of forcing each rare code path. Default 0. */
  readonly rare?: RareChances
}

/** The name under which a fault is counted. */
export function faultName(fault: FaultAction): string {
  switch (fault.kind) {
    case 'crash':
      return fault.targets.length > 1 ? 'crash of many' : 'crash'
    case 'pause':
      return fault.suspended ? 'suspend' : 'pause'
    case 'partition':
      if (fault.flapMs !== undefined) return 'partition flapping'
      return `partition ${fault.shape === 'bridge' || fault.shape === 'ring' ? 'partial' : fault.shape}`
    case 'disk fault':
      return fault.mode
    case 'connections':
      return `connections ${fault.how}`
    case 'placement':
      return `placement ${fault.action}`
    default:
      return fault.kind
  }
}

/** Formats a plan for people: one line per fault, followed by the cluster's main parameters. */
export function describePlan(plan: FaultPlan): string {
  const { nodes, replicas = nodes, ranges, clients, callers = 1, readers = 0, watchers = 0 } = plan
  const { thinkMsMax, faults, clockOffsetsMs, syncMsMax } = plan
  const calls = `${clients} clients with ${callers} concurrent callers that pause up to ${Math.round(thinkMsMax)} ms`
  const size = `${nodes} nodes, ${ranges} data ranges with ${replicas} replicas, ${calls}${readers === 0 ? '' : `, ${readers} that only read`}${watchers === 0 ? '' : `, ${watchers} that watch`}${plan.backups ? ', backups' : ''}${plan.merges ? ', merges' : ''}`
  const rest = `clocks off by ${clockOffsetsMs.join(', ')} ms, syncs up to ${syncMsMax} ms`
  const limits = Object.entries(plan.limits ?? {}).map(([name, value]) => `${name} ${value}`)
  return [
    ...faults.map((fault) => `  ${describeFault(fault)}`),
    `  ${plan.healedMs} healed; ${size}`,
    `  ${rest}, links ${describeQuality(plan.quality)}`,
    ...(limits.length > 0 ? [`  limits: ${limits.join(', ')}`] : []),
  ].join('\n')
}

export function describeFault(fault: Fault): string {
  const { atMs, forMs, during } = fault
  const when = during === undefined ? `${atMs}..${atMs + forMs}` : `${atMs} during ${during} for ${forMs}`
  return [when, faultName(fault), detailsOf(fault)].filter((part) => part !== '').join(' ')
}

function detailsOf(fault: FaultAction): string {
  switch (fault.kind) {
    case 'crash':
    case 'kill':
    case 'pause':
      return fault.targets.join(' ')
    case 'partition':
      return `${fault.targets.join(' ')}${fault.flapMs === undefined ? '' : `, ${fault.shape} every ${fault.flapMs} ms`}`
    case 'disk fault':
    case 'full':
    case 'fsync':
    case 'off':
    case 'torn tail':
    case 'logs swapped':
    case 'connections':
    case 'transfer':
    case 'drain':
    case 'placement':
      return String(fault.target)
    case 'crash after':
      return `${fault.target} ${fault.operations} disk operations`
    case 'hang':
      return fault.part === 'state' ? `state of ${fault.target}` : String(fault.target)
    case 'slow':
      return `${fault.target} by ${fault.factor}`
    case 'drift':
      return `${fault.target} by ${fault.rate}`
    case 'link':
      return `${fault.direction} of ${fault.target} ${describeQuality(fault.quality)}`
    case 'clog':
      return `${fault.direction} of ${fault.target}`
    case 'slow reader':
      return `${fault.target} every ${fault.everyMs} ms`
    case 'clock':
      return `${fault.target} by ${fault.byMs} ms`
    case 'links':
      return describeQuality(fault.quality)
    case 'split':
      return `at ${fault.key}`
  }
}

function describeQuality(quality: LinkQuality): string {
  return Object.entries(quality)
    .map(([name, value]) => `${name} ${Math.round(value * 1000) / 1000}`)
    .join(', ')
}
