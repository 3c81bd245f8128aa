/**
 * The interface through which a worker runs an attempt in a subprocess. There the attempt can be killed at its time or
 * memory limit, and cannot crash the host.
 */

import type { LogFields } from '../../model/entity/calls/log-fields.js'
import type { TaskDefinition } from '../../model/workflow/api/task.js'
import type { TaskContext } from '../../model/workflow/api/task-types.js'
import type { StepKeys } from '../../model/workflow/state/causes.js'

export interface IsolatedAttempt {
  readonly task: TaskDefinition
  /**
   * Receives the handler's logs and heartbeats. If the handler ignores `context.signal`, it is killed after a grace
   * period.
   */
  readonly context: TaskContext
  /** The idempotency keys of the workflow step that the attempt belongs to. */
  readonly keys: StepKeys
  /** Labels the lines of the commands that the handler calls. */
  readonly logFields: LogFields
  readonly args: Uint8Array
  readonly traceparent: string | undefined
  /** Called when a process is ready for the attempt, unless the signal was aborted first. */
  onStart(kill: () => void): void
}

export interface TaskIsolation {
  readonly cores: number
  /**
   * Whether to isolate suspects too: attempts that were repeatedly lost with their hosts, and may be the cause. Any
   * task can become a suspect, so this requires that a subprocess can load every task.
   */
  readonly isolatesSuspects: boolean
  /** Settles as the handler does, or rejects once its process has died. */
  run(attempt: IsolatedAttempt): Promise<unknown>
}

/** An isolated handler has returned a value that cannot be stored, so another attempt would only repeat its effects. */
export class UnstorableResultError extends Error {}
