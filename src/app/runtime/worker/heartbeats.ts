import { HoldfastError } from '../../../common/base/errors.js'
import type { Clock } from '../../../common/base/ports.js'
import { decode, encodeWithin } from '../../model/entity/values/values.js'
import { sizeOf } from '../../model/workflow/state/sizes.js'
import type { Progress } from '../../model/workflow/state/step.js'

const PROGRESS_BYTES_MAX = 1_024
/** Each checkpoint is a commit of the run, so a task cannot store more than one in this time. */
const CHECKPOINT_INTERVAL_MS = 10_000

interface HeartbeatEvents {
  onMissed(): void
  onCheckpointDue(): void
}

/**
 * Implements `ctx.progress` for one attempt of a task. Each call is a heartbeat, which restarts the heartbeat timeout
 * and never leaves the worker. A call with a value also leads to a checkpoint: the latest value is stored in the run,
 * and the next attempt gets it as `ctx.lastProgress`.
 */
export class Heartbeats {
  progress: Progress | undefined
  readonly #clock: Clock
  readonly #events: HeartbeatEvents
  #lastBeatMs: number
  #lastCheckpointMs = Number.NEGATIVE_INFINITY
  #cancelTimeout = () => {}
  #cancelCheckpoint: (() => void) | null = null

  constructor(clock: Clock, timeoutMs: number | null, events: HeartbeatEvents) {
    this.#clock = clock
    this.#events = events
    this.#lastBeatMs = clock.monotonicMs()
    if (timeoutMs !== null) this.#watch(timeoutMs)
  }

  /** `nowMs` is the cluster's time, by which the run orders checkpoints. */
  beat(value: unknown, nowMs: number): void {
    this.#lastBeatMs = this.#clock.monotonicMs()
    if (value === undefined) return
    this.progress = { value: decode(encodeProgress(value)), bytes: sizeOf('the progress', value), at: nowMs }
    const delayMs = Math.max(0, this.#lastCheckpointMs + CHECKPOINT_INTERVAL_MS - this.#lastBeatMs)
    this.#cancelCheckpoint ??= this.#clock.setTimer(delayMs, () => {
      this.#cancelCheckpoint = null
      this.#lastCheckpointMs = this.#clock.monotonicMs()
      this.#events.onCheckpointDue()
    })
  }

  stop(): void {
    this.#cancelTimeout()
    this.#cancelCheckpoint?.()
  }

  /** When the timer fires, it is set again for the time that remains. So a heartbeat need not touch the timer. */
  #watch(timeoutMs: number): void {
    const remainingMs = this.#lastBeatMs + timeoutMs - this.#clock.monotonicMs()
    if (remainingMs <= 0) this.#events.onMissed()
    else this.#cancelTimeout = this.#clock.setTimer(Math.ceil(remainingMs), () => this.#watch(timeoutMs))
  }
}

/** @throws HoldfastError `TOO_LARGE` or `INVALID_ARGUMENT` if the value cannot be a checkpoint. */
export function encodeProgress(value: unknown): Uint8Array {
  const tooLarge = (size: string) =>
    new HoldfastError('TOO_LARGE', `the progress takes ${size}; expected at most ${PROGRESS_BYTES_MAX}`)
  return encodeWithin('the progress', value, { bytesMax: PROGRESS_BYTES_MAX, tooLarge })
}
