/**
 * How the arranger, the node that leads the meta range, hears a node. 'young': it was quiet within the last minute, and
 * gets no leads for balance. 'quiet': it does not answer. 'dead': it has not for `deadAfterMs`, so its replicas are replaced.
 */
export type NodeHealth = 'up' | 'young' | 'quiet' | 'dead'

/**
 * What the operator wants of a node. 'draining': it gives up its leads and keeps its replicas. 'leaving': it gives up
 * both. 'left': that is done, and it may be switched off.
 */
export type NodeIntent = 'active' | 'draining' | 'leaving' | 'left'

/** The rules of placement, in their order of precedence; docs/guides/operations.md describes them. */
export type PlacementRule =
  | 'dead'
  | 'leaving'
  | 'copies'
  | 'spread'
  | 'unfinished'
  | 'room'
  | 'drain'
  | 'load'
  | 'count'
  | 'bytes'

/** 'move': of a replica. 'lead': a transfer of leadership. 'split': where it halves the load. */
export type OrderKind = 'move' | 'lead' | 'split'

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
export const DEAD_AFTER_MS = { least: 5_000, usual: 300_000 } as const

/** Repairs go on while a minority of the voters is silent; all other moves wait for it. */
export function isRepair(rule: PlacementRule): boolean {
  return rule === 'dead' || rule === 'leaving' || rule === 'copies'
}

/** With fewer than three copies a range can't lose one and go on, whatever its policy. */
export function lacksCopy({ live, voters }: { live: number; voters: number }): boolean {
  return live < Math.max(3, voters)
}

/** What an order does, in a few words. */
export function describeOrder({ kind, from, to }: { kind: OrderKind; from: number | null; to: number | null }): string {
  if (kind === 'split') return 'split by load'
  if (from === null) return to === null ? 'drop a learner' : `add a replica on node ${to}`
  if (to === null) return `remove the replica on node ${from}`
  return `move the ${kind === 'lead' ? 'lead' : 'replica'} from node ${from} to node ${to}`
}

/** The data that an order copies. */
export function describeSize({ kind, to, bytes }: { kind: OrderKind; to: number | null; bytes: number }): string {
  return kind === 'move' && to !== null ? mebibytes(bytes) : '-'
}

/** "1 range", "2 ranges". */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** What a node last reported is not shown once it is silent. */
export function describeBusy({ health, busyPercent }: { health: NodeHealth; busyPercent: number }): string {
  return health === 'quiet' || health === 'dead' ? '-' : `${busyPercent} %`
}

export function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`
}

/** The state of placement and its settings, in one line. */
export function describePlacement(report: {
  settings: PlacementSettings
  settled: boolean
  open: readonly unknown[]
  problems: readonly unknown[]
  nodes: readonly { id: number; health: NodeHealth; replicas: number }[]
}): string {
  const { settings, settled, open, problems, nodes } = report
  const quiet = nodes.find(({ health, replicas }) => health === 'quiet' && replicas > 0)
  const stuck = quiet ? `waiting until node ${quiet.id} is back or counts as dead` : 'no move is possible now'
  const idle = !settled ? 'not settled yet' : problems.length > 0 ? stuck : 'settled'
  const state = settings.paused ? 'paused' : open.length > 0 ? `${counted(open.length, 'move')} under way` : idle
  const ranges = `${counted(problems.length, 'range')}${problems.length < PROBLEMS_MAX ? '' : ' or more'}`
  const trouble = problems.length > 0 ? `${ranges} with problems, ` : ''
  return `${trouble}${state}; ${counted(settings.replicas, 'replica')} of each range, a node is dead after ${settings.deadAfterMs / 1_000} s`
}
