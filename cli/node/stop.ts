import { EXIT_SUCCESS, EXIT_UNAVAILABLE } from '../output/exit-codes.js'

/** If a shutdown takes longer than this, the process exits anyway. Acknowledged writes are already durable. */
export const STOP_MS_MAX = 15_000

/**
 * Stops the node. Returns the exit code, which tells a supervisor whether the node stopped properly within the time
 * limit.
 */
export async function stopWithTimeout(ms: number, node: { stop(): Promise<void> }): Promise<number> {
  let timer: NodeJS.Timeout | undefined
  const timedOut = new Promise<number>((resolve) => {
    timer = setTimeout(resolve, ms, EXIT_UNAVAILABLE)
  })
  try {
    return await Promise.race([node.stop().then(() => EXIT_SUCCESS), timedOut])
  } finally {
    clearTimeout(timer)
  }
}
