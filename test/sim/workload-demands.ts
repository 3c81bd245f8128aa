/**
 * Events that the clients of a simulated minute must encounter repeatedly over the seeds of a full build; named as in
 * `SimulationResult.met`.
 */
export const clientsMeet: readonly string[] = [
  'retried',
  'aborted',
  'aborted, may have been applied',
  'slept',
  'watched changes',
  'watched a snapshot',
  'watch interrupted',
  'rejected SESSION_EXPIRED',
  'ended CONDITION_FAILED',
  'ended CROSSES_RANGES',
  'ended OUTCOME_UNKNOWN',
]
