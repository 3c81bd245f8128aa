/**
 * The client for pages and bots. It has no dependencies, and takes only types from the server's code.
 *
 * @packageDocumentation
 */
export { connect } from './connect.js'
export { ClientError } from './errors.js'
export type {
  ApiOf,
  Client,
  ClientOptions,
  ClientStatus,
  NamesIn,
  PartOf,
  RemoteEntity,
  RemoteEntityMethods,
  RemoteLive,
  RemoteRun,
  RemoteRunMethods,
  RunOutputEvent,
  RunOutputOptions,
  ServerConfig,
  StartArguments,
  UntypedConfig,
  ViewArguments,
  ViewSelector,
  ViewState,
  ViewValue,
  Watchable,
  WatchOptions,
} from './types.js'
