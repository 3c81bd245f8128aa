/**
 * All that a runner's own process may use of the app layer. `test/conventions/modules.test.ts` enforces that.
 *
 * During an upgrade, a runner works with the hosts and runners of the next or previous minor version. So the first two
 * groups below must stay compatible in both directions (decision 0117). A runner's child processes need no such care,
 * because they always have the runner's version.
 */
// biome-ignore-all assist/source/organizeImports: the exports are grouped by what they promise
import type { openMetricsServer as open } from './process/monitoring/server.js'

// What reads or writes the rows of an app, which other versions write and read too. Those rows only gain optional fields.
export { hash, type RowKey } from './model/entity/rows.js'
export { HOSTS_MAX } from './process/define-app.js'
export type { HostLoad } from './runtime/base/load.js'
export {
  ENTITY_TYPE_FIELDS,
  hasShape,
  isEntityTypeRow,
  isHeartbeatRow,
  isHomeRow,
  isHostRow,
  isIndexCatalog,
  isStrings,
  readChecked,
} from './runtime/base/row-shapes.js'
export { type Due, DueReader } from './runtime/diagnostics/next-due.js'
export { readHome } from './runtime/routing/home.js'
export { readRegistry, readRegistryVersion } from './runtime/routing/registry.js'
export { Waker } from './runtime/routing/waker.js'
export { readClaimedVersion } from './runtime/storage/inspect/lists.js'

// What a runner sends to the hosts of other runners, ahead of a visitor's bytes. It never changes.
export { drainPreamble, proxyPreamble } from './http/admission/connections.js'

// Helpers whose results stay within the runner's process. They may change freely.
export { networkOf } from './http/admission/client-address.js'
export { listenOn } from './http/server.js'
export { maskSecrets } from './model/entity/calls/masking.js'
export { messageOf } from './model/entity/calls/outcome.js'
export { expectName, isName } from './model/entity/definition.js'
export { memoryBytesOf } from './process/host-limits.js'
export { unreadyMsOf } from './process/monitoring/probes.js'
export { renderTallies } from './process/monitoring/tally-text.js'
export { removeOnExit, LIMITED_HEAP_OPTIONS, spawnNodeGroup } from './process/process-group.js'
export { requirePermission } from './process/security.js'
export { Fifo } from './runtime/base/fifo.js'
export { type OperationOutcome, Tally } from './runtime/base/operations.js'
export { StoreContact } from './runtime/base/store-contact.js'
export { coalesced, every, retryTransient } from './runtime/base/timing.js'
export { beingDeletedError } from './runtime/routing/app-incarnation.js'
export { LOG_AGE_MS_MAX } from './runtime/storage/error-groups.js'

/** Loads the server on demand. Hosts import this module too, and its packages would slow their cold starts. */
export const openMetricsServer: typeof open = async (...args) => {
  const server = await import('./process/monitoring/server.js')
  return server.openMetricsServer(...args)
}
