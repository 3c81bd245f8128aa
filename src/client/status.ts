import type { Descriptor, NodeInfo, ReplicaRole } from '../common/base/descriptor.js'
import { META_RANGE, type NodeId, type RangeId } from '../common/base/ids.js'
import type { RequestTotals } from '../common/base/request-counter.js'
import type { Route } from '../common/protocol/routes.js'
import type { NodeSecurity, NodeStatus, ReplicaStatus } from '../common/protocol/status.js'
import { withoutAbsorbed } from '../common/range/absorbed.js'
import { boundToJson, type JsonKey } from './data/key-json.js'

/** A node in the status of a cluster. @diagnostic */
export interface NodeReport {
  /** The node id. */
  readonly id: number
  /** The host:port for clients. */
  readonly address: string
  /** The host:port for other nodes. */
  readonly peerAddress: string
  /** The id of the node's operating system process. */
  readonly pid: number
  /** Whether the node answered. */
  readonly up: boolean
  /**
   * The ids of the ranges in which the node has not caught up since it started. It is not ready until this is empty.
   * Undefined if it did not answer.
   */
  readonly catchingUp?: readonly number[] | undefined
  /**
   * Up to ten data files that were deleted or replaced, although the node needs them. If there are any, the node
   * acknowledges no writes, and must not be restarted before its data is saved. Undefined if it did not answer.
   */
  readonly lostFiles?: readonly string[] | undefined
  /** Whether the node has too little disk space to help commit puts. Undefined if it did not answer. */
  readonly isDiskFull?: boolean | undefined
  /** How the node's listeners are secured. Undefined if it did not answer. */
  readonly security?: NodeSecurity | undefined
  /** The version of Holdfast that the node runs. Undefined if it did not answer. */
  readonly softwareVersion?: string | undefined
  /** The free bytes on the file system of the node's data directory. Undefined if it did not answer. */
  readonly diskFreeBytes?: number | undefined
  /** The node's request counters. Undefined if it did not answer. */
  readonly requests?: RequestTotals | undefined
  /** The transactions in the ranges that the node leads. Undefined if it did not answer. */
  readonly transactions?:
    | {
        /** The parts of transactions across ranges that are not finished yet. */
        readonly open: number
        /** The prepares and commits that have failed since the node started. */
        readonly conflicts: number
        /** The lock's range, the range that must decide its transaction (if known), and its age in milliseconds. */
        readonly oldestLock: { readonly range: number; readonly home: number | null; readonly ageMs: number } | null
      }
    | undefined
  /** Simultaneous readings, in milliseconds since the Unix epoch. Undefined if the node did not answer, or lacks peers. */
  readonly clocks?:
    | {
        /** The node's own wall clock. */
        readonly ownMs: number
        /** The median of the nodes' wall clocks. */
        readonly medianMs: number
        /** The cluster's time, which new versions bear. It never goes back, so it stays ahead after the clocks were. */
        readonly versionMs: number
      }
    | undefined
  /** Number of ranges with a replica on the node. */
  readonly replicas: number
  /** Number of ranges led by the node. */
  readonly leaders: number
  /** Milliseconds since the node started serving, or null if it did not answer. */
  readonly uptimeMs: number | null
}

/** A range, as its newest descriptor describes it. @diagnostic */
export interface RangeInfo {
  /** The range id. Range 1 is the meta range. */
  readonly id: number
  /** The inclusive lower bound, or null if unbounded. */
  readonly start: JsonKey | null
  /** The exclusive upper bound, or null if unbounded. */
  readonly end: JsonKey | null
  /** Increases whenever the bounds change. */
  readonly generation: number
  /** The id of the node that leads the range, or null if unknown. */
  readonly leader: number | null
  /** Nodes that have a replica. */
  readonly replicas: readonly number[]
}

/** The state of a replica, as reported by its node. */
export interface ReplicaReport {
  /** The id of the replica's node. */
  readonly node: number
  /** The replica's current Raft role. */
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  /** The replica's current Raft term. */
  readonly term: number
  /** The index of the last applied log entry. */
  readonly applied: number
  /** The index of the last log entry known to be committed. */
  readonly commit: number
  /** The index of the last entry in the replica's log. */
  readonly lastIndex: number
  /**
   * False if the replica is new or lost its state, and is waiting for a snapshot. `applied` and `digest` are
   * meaningless until then.
   */
  readonly hasState: boolean
  /** Digest of all records up to `applied`: equal on all replicas at the same `applied`. */
  readonly digest: number
}

/**
 * A replica in the range's newest descriptor. Ids are never reused: a replica lost by its node is replaced by one with
 * a new id.
 */
export interface MemberReport {
  /** The id of the replica's node. */
  readonly node: number
  /** The replica id, unique within the range. */
  readonly replica: number
  /** `incoming` and `outgoing` occur only while the voters are being changed. */
  readonly role: ReplicaRole
}

/** A range with the state of its replicas. @diagnostic */
export interface RangeReport extends RangeInfo {
  /** The range's current Raft configuration. */
  readonly members: readonly MemberReport[]
  /**
   * How many milliseconds of history running scans or exports pin beyond the usual ten minutes. 0 if the leader did not
   * answer.
   */
  readonly historyHeldMs: number
  /** Whether its leader takes no writes, because of a merge. That lasts milliseconds unless the neighbour is unavailable. */
  readonly isMerging: boolean
  /** Replicas on the nodes that answered. */
  readonly states: readonly ReplicaReport[]
}

/** The status of a cluster: the output of `holdfast status --json`. @diagnostic */
export interface ClusterStatus {
  /** The cluster id. */
  readonly cluster: string
  /** All nodes, ordered by id. */
  readonly nodes: readonly NodeReport[]
  /** In key order. */
  readonly ranges: readonly RangeReport[]
  /** Whether the ranges have enough replicas. Undefined if no node that answered knows the replication factor yet. */
  readonly replication?:
    | {
        /** How many voting replicas each range should have. */
        readonly factor: number
        /** The ids of the ranges with fewer voters that are up and have their data. */
        readonly underReplicated: readonly number[]
      }
    | undefined
}

/** The result of polling one node. `status` is null if the node did not answer. */
export interface StatusAnswer {
  readonly info: NodeInfo
  readonly status: NodeStatus | null
}

/**
 * Merges the answers of all nodes. A range's newest descriptor counts. Its leader is the replica that claims to lead in
 * the highest term: a leader that was cut off still claims to lead in a lower one.
 */
export function mergeStatus(cluster: string, answers: readonly StatusAnswer[]): ClusterStatus {
  const seenRanges = new Map<
    number,
    {
      descriptor: Descriptor
      leaderTerm: number
      leader: NodeId | null
      historyHeldMs: number
      isMerging: boolean
      states: ReplicaReport[]
    }
  >()
  for (const { info, status } of answers) {
    for (const replica of status?.replicas ?? []) {
      const { descriptor } = replica
      const seen = seenRanges.getOrInsert(descriptor.range, {
        descriptor,
        leaderTerm: 0,
        leader: null,
        historyHeldMs: 0,
        isMerging: false,
        states: [],
      })
      if (isNewer(descriptor, seen.descriptor)) seen.descriptor = descriptor
      if (replica.role === 'leader' && replica.term > seen.leaderTerm) {
        seen.leaderTerm = replica.term
        seen.leader = info.node
        seen.historyHeldMs = replica.historyHeldMs
        seen.isMerging = replica.isMerging
      }
      seen.states.push(replicaReport(info, replica))
    }
  }
  const existing = new Set(withoutAbsorbed([...seenRanges.values()].map(({ descriptor }) => descriptor)))
  const ranges = [...seenRanges.values()]
    .filter(({ descriptor }) => existing.has(descriptor))
    // Omit a range with an empty span. Only replicas that await their first snapshot reported it, and they do not know
    // its bounds.
    .filter(({ descriptor: { span } }) => span.start !== span.end)
    .sort((a, b) => (a.descriptor.span.start < b.descriptor.span.start ? -1 : 1))
    .map(({ descriptor, leader, historyHeldMs, isMerging, states }) => ({
      ...rangeInfo({ descriptor, leader }),
      members: descriptor.replicas.map(({ node, replica, role }) => ({ node, replica, role })),
      historyHeldMs,
      isMerging,
      states: states.sort((a, b) => a.node - b.node),
    }))
  const nodes = answers.map((answer) => nodeReport(answer, ranges)).sort((a, b) => a.id - b.id)
  return { cluster, nodes, ranges, replication: replicationOf(answers, ranges) }
}

function replicationOf(answers: readonly StatusAnswer[], ranges: readonly RangeReport[]): ClusterStatus['replication'] {
  // The factor is stored in the meta range, so the node that has applied the most of that range knows best.
  const applied = ({ replicas }: NodeStatus) =>
    replicas.find(({ descriptor }) => descriptor.range === META_RANGE)?.applied ?? 0
  const [factor] = answers
    .flatMap(({ status }) => status ?? [])
    .sort((a, b) => applied(b) - applied(a))
    .flatMap(({ replicationFactor }) => replicationFactor ?? [])
  if (factor === undefined) return undefined
  return { factor, underReplicated: ranges.filter((range) => countHealthyVoters(range) < factor).map(({ id }) => id) }
}

function countHealthyVoters({ members, states }: RangeReport): number {
  // A node that has lost its replica is listed twice: with that voter, and with the learner that replaces it.
  const isVoter = (id: number) => {
    const own = members.filter(({ node }) => node === id)
    return own.length > 0 && own.every(({ role }) => role !== 'learner')
  }
  return states.filter(({ node, hasState }) => hasState && isVoter(node)).length
}

/**
 * Whether a voter is lost, and is being replaced. Its node is then listed twice, and reports the state of the new
 * replica.
 */
export function isBeingReplaced({ node, replica }: MemberReport, { members }: RangeReport): boolean {
  return members.some((other) => other.node === node && other.replica > replica)
}

/** While the voters are being changed, a range needs a majority of both the old and the new ones. */
export function isMajority(some: readonly MemberReport[], voters: readonly MemberReport[]): boolean {
  return ['incoming', 'outgoing'].every((excluded) => {
    const count = (members: readonly MemberReport[]) => members.filter(({ role }) => role !== excluded).length
    return 2 * count(some) > count(voters)
  })
}

/** What to do about a node in the state 'files lost'. */
export const LOST_FILES_ADVICE =
  'Do not stop or restart it, because its open files may be the last copy of the data. First run `holdfast backup create` ' +
  'with a new location. Then follow "If data files were deleted" in docs/reference/troubleshooting.md.'

/** The state of a node, as the CLI and the console show it. */
export function nodeState(node: NodeReport): 'up' | 'catching up' | 'files lost' | 'unreachable' {
  const { up, catchingUp = [], lostFiles = [] } = node
  if (!up) return 'unreachable'
  if (lostFiles.length > 0) return 'files lost'
  return catchingUp.length > 0 ? 'catching up' : 'up'
}

export function rangeInfo({ descriptor, leader }: Route): RangeInfo {
  const { generation, range, replicas, span } = descriptor
  return {
    id: range,
    start: boundToJson(span.start),
    end: boundToJson(span.end),
    generation,
    leader,
    replicas: replicas.map((replica) => replica.node),
  }
}

/**
 * Searches the status reports of all nodes for a range. `isAbsent` is true only if the range certainly did not exist
 * when the poll began.
 *
 * Finding no replica does not prove that, because a committed split may not have been applied yet. So every node must
 * have answered, and every range must have a leader, in the highest known term, that has applied its whole log. A
 * leader's log contains every committed split (section 5.4 of the Raft paper), and only splits create ranges.
 */
export function locateRange(
  answers: readonly StatusAnswer[],
  range: RangeId,
): { newest: Descriptor | null; isAbsent: boolean } {
  const reported = answers.flatMap(({ status }) => status?.replicas ?? [])
  const replicas = Map.groupBy(reported, ({ descriptor }) => descriptor.range)
  const matches = replicas.get(range) ?? []
  const [newest = null] = matches
    .filter(({ hasState }) => hasState)
    .map(({ descriptor }) => descriptor)
    .sort((a, b) => (isNewer(a, b) ? -1 : 1))
  const haveAnswered = answers.every(({ status }) => status !== null)
  return { newest, isAbsent: matches.length === 0 && haveAnswered && [...replicas.values()].every(hasAppliedAll) }
}

function hasAppliedAll(replicas: readonly ReplicaStatus[]): boolean {
  const newestTerm = Math.max(...replicas.map(({ term }) => term))
  return replicas.some(
    ({ applied, lastIndex, role, term }) => role === 'leader' && term === newestTerm && applied === lastIndex,
  )
}

function nodeReport({ info, status }: StatusAnswer, ranges: readonly RangeInfo[]): NodeReport {
  // The node's own answer is more recent than what others know of it.
  const { clientAddress, node, peerAddress, pid } = status?.node ?? info
  return {
    id: node,
    address: clientAddress,
    peerAddress,
    pid,
    up: status !== null,
    catchingUp: status?.catchingUp,
    lostFiles: status?.lostFiles,
    isDiskFull: status?.isDiskFull,
    security: status?.security,
    softwareVersion: status?.softwareVersion ?? undefined,
    diskFreeBytes: status?.diskFreeBytes ?? undefined,
    requests: status?.requests,
    clocks: status?.clocks,
    transactions: status?.transactions ?? undefined,
    replicas: ranges.filter((range) => range.replicas.includes(node)).length,
    leaders: ranges.filter((range) => range.leader === node).length,
    uptimeMs: status?.uptimeMs ?? null,
  }
}

function replicaReport(info: NodeInfo, replica: ReplicaStatus): ReplicaReport {
  const { applied, commit, digest, hasState, lastIndex, role, term } = replica
  return { node: info.node, role, term, applied, commit, lastIndex, hasState, digest }
}

/** A descriptor's generation rises with every split, and its epoch with every membership change. */
function isNewer(a: Descriptor, b: Descriptor): boolean {
  return a.generation !== b.generation ? a.generation > b.generation : a.epoch > b.epoch
}
