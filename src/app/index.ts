/** `holdfast/app`: entities, which live in the memory of one process, change by events, and lose nothing. */

export type { Logger, LogLevel } from '../base/ports.js'
export { entity } from '../entity/definition.js'
export { Refused } from '../entity/outcome.js'
export { applyPatch, type Patch, type PatchOperation } from '../entity/patch.js'
export type {
  Duration,
  Entity,
  EntityBehavior,
  EntityModel,
  EventOf,
  Immutable,
  Message,
  Turn,
} from '../entity/types.js'
export type { HttpOptions } from '../front/front.js'
export { type CheckedEntity, type CheckOptions, type CheckResult, check } from '../host/inspect/check.js'
export type { App, AppOptions, Handle, HandleMethods, HandleOptions, WatchOptions } from '../host/types.js'
export { type OpenedApp, type OpenOptions, open } from './open.js'
