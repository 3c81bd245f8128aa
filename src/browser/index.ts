/**
 * The client for pages and bots. It has no dependencies, and takes only types from the server's code.
 *
 * @packageDocumentation
 */
export { connect } from './connect.js'
export { ClientError } from './errors.js'
export { preloadView } from './preload.js'
export type {
  ApiOf,
  Client,
  ClientOptions,
  ClientStatus,
  ListPageOptions,
  Preloaded,
  PreloadOptions,
  RemoteEntity,
  RemoteEntityMethods,
  RemoteLists,
  RemoteLive,
  RemoteOutputEvent,
  RemoteOutputOptions,
  RemoteRun,
  RemoteRunMethods,
  RemoteStartOptions,
  RemoteWatchOptions,
  UntypedConfig,
  ViewSelector,
  ViewState,
  ViewValue,
  Watchable,
} from './types.js'
