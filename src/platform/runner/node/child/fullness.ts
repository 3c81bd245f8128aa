import type { Account } from '../../../../app/http/admission/account.js'
import type { HostLoad } from '../../../../app/runtime/base/load.js'

/** The resident memory of a socket, of a watch on it, and of what a host keeps for a poll (`npm run bench -- pages`). */
const KIB_OF = { connection: 56, watch: 20, watcher: 40 }

/**
 * Adds the limits of a host's gateway and memory to the fullness that its app reports (decision 0061).
 *
 * The room for browsers is what they take, plus the memory that is still free. So a host is full when its memory runs out,
 * whatever has used it, but an app that is large by itself is not given more hosts for a few browsers.
 */
export function fullnessOf(
  { fullness, watchers = 0 }: Pick<HostLoad, 'fullness' | 'watchers'>,
  gateway: Account<unknown> | undefined,
  freeMb: number,
): number {
  const { connections = 0, watches = 0 } = gateway?.held ?? {}
  const browsersMb = (connections * KIB_OF.connection + watches * KIB_OF.watch + watchers * KIB_OF.watcher) / 1_024
  const ofMemory = browsersMb / (browsersMb + Math.max(1, freeMb))
  const ofGateway = (['connections', 'watches', 'bytes'] as const).map((each) => gateway?.utilization(each) ?? 0)
  return Math.max(fullness, ofMemory, ...ofGateway)
}
