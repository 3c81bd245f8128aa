import type { LimitValues } from '../../../common/base/limits.js'
import type { Phase } from '../faults/phases.js'
import type { DiskPart } from '../world/disk.js'
import type { LinkQuality } from '../world/network.js'
import type { PlacementAct } from './placement-acts.js'
import { expectPlan } from './plan-file.js'
import type { RareChances } from './rare-paths.js'

/** The node that a fault affects: a number, or the node that leads the most ranges at that time. */
export type Target = number | 'leader'

/**
 * - 'wiped': an empty disk.
 * - 'state lost': no state database.
 * - 'entry rotten': a flipped bit in the payload of a log entry, or an unreadable block of it.
 * - 'log rotten': the same anywhere in the log.
 * - 'record rotten': a flipped bit in a record of the state database.
 * - 'record hidden': a flipped bit in an index of the state database, so that a record is not found. It is detected
 *   when the database is opened next.
 * - 'snapshot rotten': a flipped bit in what a running node has received of a snapshot.
 * - 'rolled back': the disk as it was before the last start, or at some time since.
 */
export type Harm =
  | 'wiped'
  | 'state lost'
  | 'entry rotten'
  | 'log rotten'
  | 'record rotten'
  | 'record hidden'
  | 'snapshot rotten'
  | 'rolled back'

/**
 * - 'isolate': the target is cut off from all other nodes and from clients.
 * - 'peers': only from the other nodes.
 * - 'clients': only from clients.
 * - 'deaf': the target gets no messages of other nodes.
 * - 'mute': no other node gets its messages.
 * - 'pair': the target and its successor are cut off from each other.
 * - 'halves': the targets are cut off from all other nodes.
 * - 'bridge': the other nodes are split into two halves, and the target can reach both.
 * - 'ring': each node can reach only its two neighbours.
 */
export type PartitionShape = 'isolate' | 'peers' | 'clients' | 'deaf' | 'mute' | 'pair' | 'halves' | 'bridge' | 'ring'

/** When a fault occurs. Times are in milliseconds of virtual time from the start of the run. */
export interface When {
  readonly atMs: number
  /** Duration, from when the fault took effect. */
  readonly forMs: number
  /**
   * From `atMs` on, the fault waits until the cluster is in this phase and the fault can take effect. Default: it takes
   * effect at `atMs` or never.
   */
  readonly during?: Phase
  /**
   * How long the fault waits for the phase, or until it is allowed. Default 3,000. Without a phase, disk damage and
   * torn writes wait as long as they would last, and other faults do not wait.
   */
  readonly waitMs?: number
}

/** The effect of a fault. */
export type FaultAction =
  /** The process is killed and the power fails: unsynced writes are lost. The node starts again after `forMs`. */
  | { readonly kind: 'crash'; readonly targets: readonly Target[] }
  /** Only the process is killed: the operating system writes what it was given. */
  | { readonly kind: 'kill'; readonly targets: readonly Target[] }
  /** A crash in which the node's connections are not closed: the others notice only its silence. */
  | { readonly kind: 'off'; readonly target: Target }
  /** A crash instead of the answer to the `operations`th disk operation from now. */
  | { readonly kind: 'crash after'; readonly target: Target; readonly operations: number }
  /**
   * A crash while the log is being written: only the first part of the write is preserved. It waits for a write for as
   * long as it would last.
   */
  | { readonly kind: 'torn tail'; readonly target: Target }
  /**
   * The process is stopped and continued, as with SIGSTOP and SIGCONT. `suspended`: as when a virtual machine is
   * suspended, so the monotonic clock stops too.
   */
  | { readonly kind: 'pause'; readonly targets: readonly Target[]; readonly suspended: boolean }
  /** `flapMs`: the partition ends and begins again at this interval. Default: it stays. */
  | {
      readonly kind: 'partition'
      readonly shape: PartitionShape
      readonly targets: readonly Target[]
      readonly flapMs?: number
    }
  /**
   * A crash with damage to the disk before the next start. It waits, for as long as it would last, until the cluster
   * has recovered from earlier damage: a majority of a range's voters must not lose their data at the same time.
   */
  | {
      readonly kind: 'harm'
      readonly harm: Harm
      readonly target: Target
      /** Every node loses a record, each another one. Only for 'record hidden'. Default: only the target. */
      readonly isEverywhere?: true
    }
  /** The disk is full. */
  | { readonly kind: 'full'; readonly target: Target }
  /** The disk accepts operations and does not respond; 'state': only the state database. Default: all of it. */
  | { readonly kind: 'hang'; readonly target: Target; readonly part?: DiskPart }
  /** Syncs fail. The process must end itself, and unsynced data is lost at the next power cut. */
  | { readonly kind: 'fsync'; readonly target: Target }
  /** The node and its successor have each other's log for some time, and must refuse to start. */
  | { readonly kind: 'logs swapped'; readonly target: Target }
  /** Every turn is delayed by `factor`. */
  | { readonly kind: 'slow'; readonly target: Target; readonly factor: number }
  /** The node is asked to transfer the leadership of all its ranges; it keeps running. */
  | { readonly kind: 'transfer'; readonly target: Target }
  /** An orderly restart: the node transfers its leaderships, stops, and starts again after `forMs`. */
  | { readonly kind: 'drain'; readonly target: Target }
  /** The node's wall clock is moved forward by `byMs`, and back after `forMs`. */
  | { readonly kind: 'clock'; readonly target: Target; readonly byMs: number }
  /** Both clocks of the node run faster by this part, or slower if it is negative; afterwards the wall clock is corrected. */
  | { readonly kind: 'drift'; readonly target: Target; readonly rate: number }
  /** The link from the target to its successor ('out'), or in the other direction ('in'), has this quality. */
  | { readonly kind: 'link'; readonly target: Target; readonly way: 'in' | 'out'; readonly quality: LinkQuality }
  /** Everything that the target sends ('out') or receives ('in') is held back and delivered when the fault ends. */
  | { readonly kind: 'clog'; readonly target: Target; readonly way: 'in' | 'out' }
  /**
   * 'reset': all connections of the target are closed. 'half open': the target forgets the connections that others have
   * opened, and they are not notified.
   */
  | { readonly kind: 'connections'; readonly target: Target; readonly how: 'reset' | 'half open' }
  /** The target reads one frame every `everyMs` milliseconds. */
  | { readonly kind: 'slow reader'; readonly target: Target | 'clients'; readonly everyMs: number }
  /** All links have this quality. */
  | { readonly kind: 'links'; readonly quality: LinkQuality }
  /** Nodes join and leave, and replicas move. What an operator asks for may be refused. */
  | { readonly kind: 'placement'; readonly act: PlacementAct; readonly target: Target }
  /** A client requests a split at this key of the workload. It takes effect if it succeeds. */
  | { readonly kind: 'split'; readonly key: string }

/** One fault of a plan. */
export type Fault = When & FaultAction

/**
 * Everything that is random about a run, chosen before it starts. Plain data, which can be printed, saved, edited and
 * replayed.
 */
export interface FaultPlan {
  readonly nodes: number
  /** Of each range, on the first nodes at the start. Default: one per node. */
  readonly replicas?: number
  /** Number of data ranges at the start. */
  readonly ranges: number
  readonly clients: number
  /** Number of simultaneous calls per client. Default 1. */
  readonly callers?: number
  /** Number of additional clients that repeatedly read everything from any replica, however old. Default 0. */
  readonly readers?: number
  /** Number of additional clients that follow changes. Default 0. */
  readonly watchers?: number
  /** Whether backups are made all the time, and restored at the end. Default false. */
  readonly backups?: boolean
  /** Maximum pause of a client between two calls, in milliseconds. */
  readonly thinkMsMax: number
  /** Number of keys that are written individually; some more are written in pairs. Default 16. */
  readonly registers?: number
  /** Values are padded to random sizes up to this number of bytes. Default 0: they are as short as possible. */
  readonly fillBytesMax?: number
  readonly faults: readonly Fault[]
  /** From this time on there are no faults: all links are open, all nodes run. */
  readonly healedMs: number
  /** Offset of each node's wall clock, in milliseconds. */
  readonly clockOffsetsMs: readonly number[]
  /** Maximum duration of a log sync, in milliseconds. */
  readonly syncMsMax: number
  /** Quality of the links when no fault changes it. */
  readonly quality: LinkQuality
  /**
   * Limits of nodes and clients that differ from those of other simulated clusters; small ones are reached soon.
   * Default: none.
   */
  readonly limits?: Partial<LimitValues>
  /** Probabilities of taking rare code paths without need. Default: 0. */
  readonly rare?: RareChances
}

/** The name under which a fault is counted. */
export function nameOf(fault: FaultAction): string {
  switch (fault.kind) {
    case 'crash':
      return fault.targets.length > 1 ? 'crash of many' : 'crash'
    case 'pause':
      return fault.suspended ? 'suspend' : 'pause'
    case 'partition':
      if (fault.flapMs !== undefined) return 'partition flapping'
      return `partition ${fault.shape === 'bridge' || fault.shape === 'ring' ? 'partial' : fault.shape}`
    case 'harm':
      return fault.harm
    case 'connections':
      return `connections ${fault.how}`
    case 'placement':
      return `placement ${fault.act}`
    default:
      return fault.kind
  }
}

/** One line per fault, and the most important properties of the cluster. */
export function describePlan(plan: FaultPlan): string {
  expectPlan(plan)
  const { nodes, replicas = nodes, ranges, clients, callers = 1, readers = 0, watchers = 0 } = plan
  const { thinkMsMax, faults, clockOffsetsMs, syncMsMax } = plan
  const calls = `${clients} clients with ${callers} calls at once that pause up to ${Math.round(thinkMsMax)} ms`
  const size = `${nodes} nodes, ${ranges} data ranges with ${replicas} replicas, ${calls}${readers === 0 ? '' : `, ${readers} that only read`}${watchers === 0 ? '' : `, ${watchers} that watch`}${plan.backups ? ', backups' : ''}`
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
  return [when, nameOf(fault), detailsOf(fault)].filter((part) => part !== '').join(' ')
}

function detailsOf(fault: FaultAction): string {
  switch (fault.kind) {
    case 'crash':
    case 'kill':
    case 'pause':
      return fault.targets.join(' ')
    case 'partition':
      return `${fault.targets.join(' ')}${fault.flapMs === undefined ? '' : `, ${fault.shape} every ${fault.flapMs} ms`}`
    case 'harm':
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
      return `${fault.way} of ${fault.target} ${describeQuality(fault.quality)}`
    case 'clog':
      return `${fault.way} of ${fault.target}`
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
