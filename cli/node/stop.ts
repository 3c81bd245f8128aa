import { EXIT_DONE, EXIT_UNAVAILABLE } from '../output/failure.js'

/** After this time a stop is aborted and the process ends; acknowledged writes are safe in any case. */
export const STOP_MS_MAX = 15_000

/**
 * Stops the node. Returns the exit code, which tells a supervisor whether the node stopped properly within the time
 * limit.
 */
export async function stopWithin(ms: number, node: { stop(): Promise<void> }): Promise<number> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<number>((resolve) => {
    timer = setTimeout(resolve, ms, EXIT_UNAVAILABLE)
  })
  try {
    return await Promise.race([node.stop().then(() => EXIT_DONE), late])
  } finally {
    clearTimeout(timer)
  }
}
