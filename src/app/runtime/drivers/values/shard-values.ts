import { HoldfastError } from '../../../../common/base/errors.js'
import type { Outcome } from '../../../model/entity/calls/outcome.js'
import { entityName } from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { workflowOf } from '../../../model/workflow/definitions/definition.js'
import { decodeResult } from '../../../model/workflow/effects/results.js'
import { isCurrentJob, type JobReport } from '../../../model/workflow/jobs/jobs.js'
import { isLargeValue, type LargeValue, scopeOf } from '../../../model/workflow/rows/large-values.js'
import type { RunState } from '../../../model/workflow/state/run.js'
import { isFinished } from '../../../model/workflow/state/run.js'
import { sizeLimitError } from '../../../model/workflow/state/sizes.js'
import { type Failure, failureOf, type Respond, type ResultChunk, unavailable } from '../../base/messages.js'
import { mayReplace } from '../../base/replacing-calls.js'
import type { Activation } from '../../owner/activation.js'
import type { HeldCalls } from '../../owner/driver.js'
import { serveRequest } from '../../owner/requests.js'
import type { Shard } from '../../owner/shard.js'
import { type RunValues, toEncodedResult } from '../../storage/values/run-values.js'
import { runOf } from '../loaded-run.js'
import { Offloader } from './offloader.js'
import { isLargeStart, prepareStart } from './prepare-start.js'

const CHUNK_BYTES = 1024 * 1024

/**
 * Handles large values for the runs of one owned shard. A run's commands are synchronous, so this class does the I/O
 * before or after them: it loads large inputs, stores results that do not fit into their run, and serves large results
 * to callers in chunks.
 */
export class ShardValues {
  readonly #shard: Shard
  readonly #values: RunValues
  readonly #offloader: Offloader

  constructor(shard: Shard, values: RunValues) {
    this.#shard = shard
    this.#values = values
    this.#offloader = new Offloader(shard, values.storage)
  }

  onChange(activation: Activation, run: RunState): void {
    this.#offloader.onChange(activation, run)
  }

  /**
   * Returns true if the calls must wait, and then calls `resume` later. A start waits until its large input is loaded.
   * The outcome of a child waits while values are moved out of the run to make room.
   */
  maybeHold(activation: Activation, { calls, respond }: HeldCalls, resume: () => void): boolean {
    const run = runOf(activation)
    if (run !== undefined && !isFinished(run.status))
      return calls.some(({ name }) => name === 'childEnded') && this.#offloader.maybeWait(activation.key.id, resume)
    const { largeStarts } = workflowOf(this.#shard.definition)
    const start = calls.find((call) => isLargeStart(call) && (run === undefined || mayReplace(run, call)))
    if (start === undefined || largeStarts.isPrepared) return false
    prepareStart(this.#values, activation, { call: start, current: run })
      .then(
        (prepared) => largeStarts.provide(prepared, resume),
        (error: unknown) => respond(retryableFailure(error)),
      )
      .catch(this.#shard.end)
    return true
  }

  /**
   * If the run has no room for a reported result, returns true, stores the result, and then serves the report again,
   * with a reference in place of the result.
   */
  maybeStoreResult(activation: Activation, report: JobReport, respond: Respond): boolean {
    const { jobId, outcome } = report
    const run = runOf(activation)
    if (outcome.type !== 'completed' || outcome.isReference || !isCurrentJob(run, jobId)) return false
    if (sizeLimitError(run!, run!.nodes[jobId.node]!, outcome.bytes) === null) return false
    const { key } = activation
    const { pending, ...result } = toEncodedResult(
      'the result',
      decodeResult(outcome.encoded),
      () => scopeOf(entityName(key), run!),
      { inlineBytesMax: 0, isOffloaded: true },
    )
    // A reference would save no room.
    if (pending === undefined || result.bytes >= outcome.bytes) return false
    const args = encode({ ...report, outcome: { ...outcome, ...result } })
    this.#values.storage
      .store(pending)
      .then(
        async () =>
          serveRequest(
            await this.#shard.load(key.id),
            { op: 'report', type: key.shard.type, id: key.id, args },
            respond,
          ),
        (error: unknown) => respond(retryableFailure(error)),
      )
      .catch(this.#shard.end)
    return true
  }

  /** Wraps the reply to a `result` request, so that a large result comes with its chunk at `offset`. */
  withChunk(activation: Activation, offset: number, respond: Respond): Respond {
    const run = runOf(activation)
    if (run === undefined) return respond
    const scope = scopeOf(entityName(activation.key), run)
    return (reply) => {
      const outcome: Outcome = reply.type === 'outcomes' ? decode(reply.outcomes[0]!) : {}
      const result = 'reply' in outcome ? outcome.reply : undefined
      if (!isLargeValue(result)) return respond(reply)
      const outcomeOf = (bytes: Uint8Array): Outcome => ({ reply: chunkOf(result, bytes, offset) })
      this.#values.useShared(result, scope, outcomeOf).then(
        (loaded) => respond({ type: 'outcomes', outcomes: [encode(loaded)] }),
        (error: unknown) => respond(isPermanent(error) ? failedOutcome(error) : retryableFailure(error)),
      )
    }
  }
}

function chunkOf(result: LargeValue, bytes: Uint8Array, offset: number): ResultChunk {
  return { ...result, size: bytes.length, chunk: bytes.subarray(offset, offset + CHUNK_BYTES) }
}

function isPermanent(error: unknown): error is HoldfastError {
  return error instanceof HoldfastError && ['NOT_FOUND', 'DATA_LOSS', 'INVALID_ARGUMENT'].includes(error.code)
}

function failedOutcome({ code, message }: HoldfastError) {
  return { type: 'outcomes', outcomes: [encode({ failed: code, message } satisfies Outcome)] } as const
}

function retryableFailure(error: unknown): Failure {
  return unavailable(`a large value could not be read or written: ${failureOf(error).message}`)
}
