import { collectDefaultMetrics, Registry } from 'prom-client'

let processRegistry: Registry | null = null

/**
 * Returns the standard `process_*` and `nodejs_*` metrics. prom-client cannot stop its collectors, so they are started
 * once, on first use, and shared by all nodes and app hosts in the process. The collectors keep neither a stopped node
 * nor the process alive. They have their own registry, because prom-client's global one belongs to the application.
 */
export function processMetrics(): Registry {
  if (processRegistry === null) {
    processRegistry = new Registry()
    collectDefaultMetrics({ register: processRegistry })
  }
  return processRegistry
}
