/** `holdfast/app`: durable entities, workflows and consumers, which run in your own processes on top of the store. */

export type { LeveledLogger } from '../common/base/logger.js'
export { toMermaid, toSvg } from './console/drawing.js'
export { consumer } from './consumer/consumer.js'
export type { ConsumedCommit, Consumer, ConsumerOptions, ConsumerStatus, ConsumerHandle, ConsumerContext } from './consumer/types.js'
export type { Duration } from '../common/base/duration.js'
export { entity } from './entity/definition.js'
export { RejectedError } from './entity/outcome.js'
export { applyPatch, type Patch, type PatchOperation } from './entity/patch.js'
export type {
  Entity,
  EntityBehavior,
  EntityModel,
  EventOf,
  Immutable,
  Message,
  Context,
} from './entity/types.js'
export { SkipBranch, NonRetryableError, task } from './workflow/task.js'
export type {
  HistoryEvent,
  WorkflowBuilder,
  SignalStatus,
  GraphNode,
  TaskInputs,
  Ref,
  RunGraph,
  RunStatus,
  StepBuilder,
  Task,
  TaskContext,
  TaskOptions,
  TaskStatus,
  Workflow,
  WorkflowOptions,
} from './workflow/types.js'
export { workflow } from './workflow/workflow.js'
export type { HttpOptions } from './http/gateway.js'
export { type CheckedEntity, type CheckOptions, type CheckResult, check } from './host/inspect/check.js'
export type { RunSummary, Run, RunCounts, RunFilter, RunList, StartOptions, WorkflowClient } from './host/run-types.js'
export type { App, AppDefinitions, AppOptions, Handle, HandleMethods, HandleOptions, WatchOptions } from './host/types.js'
export { type RunningApp, type CreateAppOptions, createApp } from './create-app.js'
