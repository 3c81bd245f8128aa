import { type Holdfast, HoldfastError } from '../../client/index.js'

/**
 * Makes a call that fails with `UNAVAILABLE` as soon as no node accepts connections, instead of waiting for its timeout.
 * It is for what every request of a server does. A deletion should wait, because losing it leaves stale data.
 */
export async function failFast<T>(db: Holdfast, call: (options: { signal: AbortSignal }) => Promise<T>): Promise<T> {
  const signal = db.outageSignal()
  try {
    return await call({ signal })
  } catch (error) {
    throw signal.aborted && error instanceof HoldfastError && error.code === 'CANCELLED' ? signal.reason : error
  }
}
