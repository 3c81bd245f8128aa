/** The messages between a host and the subprocesses of its isolated tasks. */

import { deserialize, serialize } from 'node:v8'
import type { CredentialOptions } from '../../../client/credentials.js'
import type { LogLevel } from '../../../common/base/ports.js'
import type { LogFields } from '../../model/entity/calls/log-fields.js'
import { NonRetryableError, RetryAfter, SkipBranch } from '../../model/workflow/api/task.js'
import type { TaskContext } from '../../model/workflow/api/task-types.js'
import type { TaskFailure } from '../../model/workflow/api/types.js'
import { describeFailure } from '../../model/workflow/errors/failure.js'
import { rebuildError } from '../../model/workflow/errors/rebuild-error.js'
import type { StepKeys } from '../../model/workflow/state/causes.js'
import { UnstorableResultError } from '../../runtime/base/isolation.js'
import { isChunkError, markAsChunkError } from '../../runtime/worker/chunk-encoder.js'

/**
 * A subprocess receives over IPC, but sends by blocking writes to this descriptor. Its heartbeats and logs therefore
 * arrive while it computes without yielding, and are never buffered.
 */
export const MESSAGES_FD = 5
/** Marks the global object of a subprocess, which must not become a host and start subprocesses in turn. */
export const IS_SUBPROCESS = Symbol.for('holdfast.subprocess')

export interface LoadRequest {
  /** The URL of the module that exports the tasks. */
  readonly module: string
  /** The ids of the tasks that it must export. */
  readonly tasks: readonly string[]
  /** The secrets to hide in errors, each in every form in which it may appear. */
  readonly maskedTexts: readonly string[]
  readonly cluster: CredentialOptions & { readonly endpoints: readonly string[] }
  readonly app: {
    name: string
    timeout: number | undefined
    insecure: boolean | undefined
    tracing: boolean | undefined
  }
}

export interface RunTaskRequest {
  readonly task: string
  readonly args: Uint8Array
  readonly traceparent: string | undefined
  readonly keys: StepKeys
  readonly logFields: LogFields
  readonly fields: Omit<TaskContext, 'signal' | 'db' | 'app' | 'log' | 'progress' | 'write'>
}

export type ToSubprocess =
  | ({ readonly kind: 'load' } & LoadRequest)
  | ({ readonly kind: 'run' } & RunTaskRequest)
  | { readonly kind: 'abort'; readonly reason: string }

export type FromSubprocess =
  /** `returned` or `threw` answers each `load` and `run`. */
  | { readonly kind: 'returned'; readonly value?: Uint8Array }
  | { readonly kind: 'threw' | 'crashed'; readonly error: PackedError }
  | { readonly kind: 'progress'; readonly value: Uint8Array | undefined }
  | { readonly kind: 'chunk'; readonly value: Uint8Array }
  | { readonly kind: 'log'; readonly level: LogLevel; readonly text: string; readonly fields: object }

/** Encodes a message as one line of text. */
export function encodeMessage(message: ToSubprocess | FromSubprocess): string {
  return serialize(message).toString('base64')
}

export function decodeMessage<T extends ToSubprocess | FromSubprocess>(line: string): T {
  return deserialize(Buffer.from(line, 'base64'))
}

/** The runtime tests for these classes to decide whether a step is retried, skipped or failed, so they must survive. */
const ERROR_CLASSES = [NonRetryableError, SkipBranch, RetryAfter, UnstorableResultError]

interface PackedError extends TaskFailure {
  /** The position of the error's class in `ERROR_CLASSES`, or -1 for any other class. */
  readonly classIndex?: number
  /** The error, or one of its causes, is the refusal of a chunk. */
  readonly isOfChunk?: boolean
}

export function packError(error: unknown): PackedError {
  const classIndex = ERROR_CLASSES.findIndex((type) => error instanceof type)
  return { ...describeFailure(error), classIndex, isOfChunk: isChunkError(error) }
}

export function unpackError({ classIndex = -1, isOfChunk, ...failure }: PackedError): Error {
  const error = rebuildError(failure)
  if (isOfChunk) markAsChunkError(error)
  return Object.setPrototypeOf(error, (ERROR_CLASSES[classIndex] ?? Error).prototype)
}
