/**
 * - 'join': a new node joins, and stays.
 * - 'orders': leaders get random orders to move replicas and leads.
 * - 'drain': the target is to lead nothing, until the fault ends.
 * - 'decommission': the target is to give up its replicas for good; it keeps running.
 * - 'decommission cancelled': the same, until the fault ends.
 * - 'more copies': ranges are to have one more voter, until the fault ends.
 * - 'early death': from now on a node counts as dead after five seconds.
 */
export const PLACEMENT_ACTS = [
  'join',
  'orders',
  'drain',
  'decommission',
  'decommission cancelled',
  'more copies',
  'early death',
] as const

export type PlacementAct = (typeof PLACEMENT_ACTS)[number]
