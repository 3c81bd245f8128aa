import { setTimeout as sleep } from 'node:timers/promises'
import { connectionOf } from '../src/client/connections.js'
import type { Holdfast } from '../src/client/index.js'
import { HoldfastError } from '../src/common/base/errors.js'

const CHECK_INTERVAL_MS = 1_000

/**
 * Resolves once `stop` aborts. A service that calls this exits if it has lost its cluster for good, so that its
 * supervisor restarts it. The check sends nothing while the client has a connection.
 *
 * Failing a probe would not do, because systemd and Compose restart no process for that. Nor can a service change to
 * the new cluster, because its caches and claims describe the old one.
 *
 * @throws HoldfastError `WRONG_CLUSTER` if another cluster has taken the place of the client's, as after a restore.
 */
export async function serveUntilStopped(db: Holdfast, stop: AbortSignal): Promise<void> {
  const { core } = connectionOf(db)
  while (!stop.aborted) {
    try {
      await core.ready({ signal: stop })
    } catch (cause) {
      if (cause instanceof HoldfastError && cause.code === 'WRONG_CLUSTER') {
        const advice = 'The cluster was replaced, as by a restore. Start this command again to use the new one'
        throw new HoldfastError('WRONG_CLUSTER', `${cause.message}. ${advice}`, { cause })
      }
    }
    await sleep(CHECK_INTERVAL_MS, undefined, { signal: stop }).catch(() => {})
  }
}
