import { MERGE_EVENTS } from '../store/merges.js'

/**
 * The events that simulated clients must encounter repeatedly during `npm run sim -- --ci`. The names are keys of
 * `SimulationResult.clientCounts`.
 */
export const REQUIRED_CLIENT_EVENTS: readonly string[] = [
  'retried',
  'aborted',
  'aborted, may have been applied',
  'slept',
  'watched changes',
  'watched a snapshot',
  'watch interrupted',
  'rejected SESSION_EXPIRED',
  'ended CONDITION_FAILED',
  'ended OUTCOME_UNKNOWN',
  ...MERGE_EVENTS,
]
