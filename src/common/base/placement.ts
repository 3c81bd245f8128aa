/**
 * How the arranger, the node that leads the meta range, hears a node. 'joining': it was quiet within the last minute, and
 * gets no leads for balance. 'suspect': it does not answer. 'dead': it has not for `deadAfterMs`, so its replicas are replaced.
 */
export type NodeHealth = 'up' | 'joining' | 'suspect' | 'dead'

/**
 * What the operator wants of a node. 'draining': it gives up its leads and keeps its replicas. 'decommissioning': it gives up
 * both. 'decommissioned': that is done, and it may be switched off.
 */
export type NodeMembership = 'active' | 'draining' | 'decommissioning' | 'decommissioned'

/** The rules of placement, in their order of precedence; docs/guides/operations.md describes them. */
export type PlacementRule =
  | 'dead'
  | 'decommissioning'
  | 'replication'
  | 'spread'
  | 'unfinished'
  | 'capacity'
  | 'drain'
  | 'load'
  | 'count'
  | 'bytes'

/** 'move': of a replica. 'transfer': a transfer of leadership. 'split': where it halves the load. */
export type PlacementOperationKind = 'move' | 'transfer' | 'split'

/** Settings of a whole cluster, stored in the meta range. */
export interface PlacementSettings {
  /** Voters of each range, from 1 to 7. Default: as many as the cluster was created with. */
  readonly replicas: number
  /** The replicas of a node that has not answered for this many milliseconds are replaced. From 5,000; default 300,000. */
  readonly deadAfterMs: number
  /** No new orders are given, not even for repairs. Default false. */
  readonly paused: boolean
}

export const REPLICAS_MAX = 7
/** A report lists no more. */
export const PROBLEMS_MAX = 1_000
export const DEAD_AFTER_MS = { min: 5_000, default: 300_000 } as const

/** Repairs go on while a minority of the voters is silent; all other moves wait for it. */
export function isRepair(rule: PlacementRule): boolean {
  return rule === 'dead' || rule === 'decommissioning' || rule === 'replication'
}

/** With fewer than three copies a range can't lose one and go on, whatever its policy. */
export function isUnderReplicated({ live, voters }: { live: number; voters: number }): boolean {
  return live < Math.max(3, voters)
}

/** What an order does, in a few words. */
export function describeOperation({ kind, from, to }: { kind: PlacementOperationKind; from: number | null; to: number | null }): string {
  if (kind === 'split') return 'split by load'
  if (from === null) return to === null ? 'drop a learner' : `add a replica on node ${to}`
  if (to === null) return `remove the replica on node ${from}`
  return `move the ${kind === 'transfer' ? 'leadership' : 'replica'} from node ${from} to node ${to}`
}

/** The data that an order copies. */
export function describeSize({ kind, to, bytes }: { kind: PlacementOperationKind; to: number | null; bytes: number }): string {
  return kind === 'move' && to !== null ? formatMebibytes(bytes) : '-'
}

/** "1 range", "2 ranges". */
export function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** What a node last reported is not shown once it is silent. */
export function describeBusy({ health, busyPercent }: { health: NodeHealth; busyPercent: number }): string {
  return health === 'suspect' || health === 'dead' ? '-' : `${busyPercent} %`
}

export function formatMebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`
}

/** The state of placement and its settings, in one line. */
export function describePlacement(report: {
  settings: PlacementSettings
  balanced: boolean
  running: readonly unknown[]
  problems: readonly unknown[]
  nodes: readonly { id: number; health: NodeHealth; replicas: number }[]
}): string {
  const { settings, balanced, running, problems, nodes } = report
  const quiet = nodes.find(({ health, replicas }) => health === 'suspect' && replicas > 0)
  const stuck = quiet ? `waiting until node ${quiet.id} is back or counts as dead` : 'no move is possible now'
  const idle = !balanced ? 'not balanced yet' : problems.length > 0 ? stuck : 'balanced'
  const state = settings.paused ? 'paused' : running.length > 0 ? `${pluralize(running.length, 'move')} under way` : idle
  const ranges = `${pluralize(problems.length, 'range')}${problems.length < PROBLEMS_MAX ? '' : ' or more'}`
  const trouble = problems.length > 0 ? `${ranges} with problems, ` : ''
  return `${trouble}${state}; ${pluralize(settings.replicas, 'replica')} of each range, a node is dead after ${settings.deadAfterMs / 1_000} s`
}
