import { collectDefaultMetrics, Registry } from 'prom-client'

/**
 * prom-client samples the lag of the event loop with a timer, which would wake an idle process a hundred times a second.
 * It has no option to leave a collector out. So that timer gets the longest interval, and its statistics are removed.
 */
const LAG_INTERVAL_MS = 2 ** 31 - 1
const LAG_STATISTICS = ['min', 'max', 'mean', 'stddev', 'p50', 'p90', 'p99']

let processRegistry: Registry | null = null

/**
 * Returns the standard `process_*` and `nodejs_*` metrics. prom-client cannot stop its collectors, so they are started
 * once, on first use, and shared by all nodes and app hosts in the process. The collectors keep neither a stopped node
 * nor the process alive. They have their own registry, because prom-client's global one belongs to the application.
 */
export function processMetrics(): Registry {
  if (processRegistry === null) {
    processRegistry = new Registry()
    collectDefaultMetrics({ register: processRegistry, eventLoopMonitoringPrecision: LAG_INTERVAL_MS })
    for (const statistic of LAG_STATISTICS)
      processRegistry.removeSingleMetric(`nodejs_eventloop_lag_${statistic}_seconds`)
  }
  return processRegistry
}
