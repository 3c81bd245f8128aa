import { collectDefaultMetrics, Registry } from 'prom-client'

let processRegistry: Registry | null = null

/**
 * Returns the standard `process_*` and `nodejs_*` metrics. prom-client cannot stop its collectors, so they are started
 * once, on first use, and shared by all nodes and hosts in the process. They hold no reference to those, and do not keep
 * the process alive. prom-client's global registry is left to the application.
 */
export function processMetrics(): Registry {
  if (processRegistry === null) {
    processRegistry = new Registry()
    collectDefaultMetrics({ register: processRegistry })
  }
  return processRegistry
}
