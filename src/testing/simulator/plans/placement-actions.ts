/**
 * The actions of a 'placement' fault.
 *
 * - 'join': a new node joins permanently.
 * - 'random operations': leaders receive random requests to move replicas and transfer leadership.
 * - 'drain': the target is drained until the fault ends.
 * - 'decommission': the target is decommissioned permanently, but keeps running.
 * - 'decommission cancelled': the target is decommissioned, and recommissioned when the fault ends.
 * - 'more replicas': the replication factor is raised by one until the fault ends.
 * - 'short dead timeout': from now on, an unreachable node is declared dead after five seconds.
 * - 'prefer leaders': from now on, the target should lead, and failing that another node.
 */
export const PLACEMENT_ACTIONS = [
  'join',
  'random operations',
  'drain',
  'decommission',
  'decommission cancelled',
  'more replicas',
  'short dead timeout',
  'prefer leaders',
] as const

export type PlacementAction = (typeof PLACEMENT_ACTIONS)[number]
