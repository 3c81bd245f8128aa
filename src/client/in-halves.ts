import type { ErrorCode, HoldfastError } from '../common/base/errors.js'

/**
 * Calls `write` with all items. If that fails with one of `codes`, it goes on with the two halves in turn, down to
 * single items. So it throws such an error only for one item, and only after the earlier items have been written.
 */
export async function writeInHalves<T>(
  items: readonly T[],
  codes: readonly ErrorCode[],
  write: (part: readonly T[]) => Promise<void>,
): Promise<void> {
  try {
    await write(items)
  } catch (error) {
    if (items.length === 1 || !codes.includes((error as HoldfastError).code)) throw error
    await writeInHalves(items.slice(0, items.length >> 1), codes, write)
    await writeInHalves(items.slice(items.length >> 1), codes, write)
  }
}
