/** The port through which a worker runs attempts in other processes. */

import type { TaskDefinition } from '../../model/workflow/api/task.js'
import type { TaskContext } from '../../model/workflow/api/task-types.js'
import type { StepKeys } from '../../model/workflow/state/causes.js'

export interface IsolatedAttempt {
  readonly task: TaskDefinition
  /** Receives the handler's logs and heartbeats. A handler that ignores its signal is killed after a grace period. */
  readonly context: TaskContext
  readonly keys: StepKeys
  readonly args: Uint8Array
  readonly traceparent: string | undefined
  /** Called when a process is ready for the attempt, unless the signal was aborted first. */
  onStart(kill: () => void): void
}

export interface TaskIsolation {
  readonly cores: number
  /** Whether jobs that may have crashed their hosts are isolated too, which requires that any task can be. */
  readonly isolatesSuspects: boolean
  /** Settles as the handler does, or rejects once its process has died. */
  run(attempt: IsolatedAttempt): Promise<unknown>
}

/** An isolated handler has returned a value that cannot be stored, so another attempt would only repeat its effects. */
export class UnstorableResultError extends Error {}
