import { backoffMs } from '../../../common/base/backoff.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { encode } from '../../model/entity/values/values.js'
import type { JobReport } from '../../model/workflow/jobs/jobs.js'
import type { ChunkBatch } from '../../model/workflow/rows/output-rows.js'
import type { EntityAddress, HostReply, Respond, RunRequest } from '../base/messages.js'
import type { AppPorts } from '../base/ports.js'
import { ChunkEncoder } from './chunk-encoder.js'

/** Each batch is a write to the store, so chunks are collected for this long. A chunk after a pause is sent at once. */
const SEND_INTERVAL_MS = 50
const BACKOFF = { initialMs: 10, maxMs: 1_000 }
/** A batch is given up after about ten minutes, like a report. */
const RETRIES_MAX = 800
const FIRST_BUFFER_BYTES = 256

/** What the senders of one worker share. */
export interface OutputChannel {
  /** The size of the chunks that have been written, but not stored yet. */
  unsentBytes: number
  send(request: RunRequest, respond: Respond): void
}

/**
 * Chunks are often tiny, such as the tokens of a language model. So they share a buffer, instead of each being an
 * object.
 */
interface Batch {
  buffer: Buffer
  length: number
  count: number
}

/**
 * Implements `ctx.write` for one call of a task's handler. Each written value is a chunk of the run's output stream.
 *
 * The chunks go to the host that owns the run, in order and one batch at a time. A batch is repeated until it is stored
 * or refused. The owner refuses it if the attempt has been replaced, and all further chunks are then dropped.
 */
export class OutputSender {
  readonly #ports: AppPorts
  readonly #channel: OutputChannel
  readonly #run: EntityAddress
  readonly #identity: Pick<JobReport, 'jobId' | 'host' | 'serial'>
  readonly #encoder = new ChunkEncoder()
  readonly #waiting: Batch[] = []
  #storedCount = 0
  #unsentBytes = 0
  #sentAtMs = Number.NEGATIVE_INFINITY
  #phase: 'idle' | 'scheduled' | 'sending' | 'refused' = 'idle'
  #cancelTimer = () => {}
  #onFlushed: ((output: 'stored' | 'refused') => void) | null = null

  constructor(
    ports: AppPorts,
    channel: OutputChannel,
    run: EntityAddress,
    identity: Pick<JobReport, 'jobId' | 'host' | 'serial'>,
  ) {
    this.#ports = ports
    this.#channel = channel
    this.#run = run
    this.#identity = identity
  }

  /** @throws HoldfastError `INVALID_ARGUMENT`, `TOO_LARGE` or `OVERLOADED`. */
  write(chunk: unknown): void {
    if (this.#phase === 'refused') return
    const { clock, limits } = this.#ports
    if (limits.exceeds('unsentOutputBytesMax', this.#channel.unsentBytes))
      throw new HoldfastError('OVERLOADED', 'the tasks of this host write output faster than it can be stored')
    const bytes = this.#encoder.encode(chunk)
    append(this.#batchWithRoom(bytes.length), bytes)
    this.#trackUnsent(bytes.length)
    if (this.#phase !== 'idle') return
    this.#sendAfter(this.#sentAtMs + SEND_INTERVAL_MS - clock.monotonicMs())
  }

  get isEmpty(): boolean {
    return this.#encoder.bytes === 0
  }

  /** Calls `done` once all chunks are stored, or some never will be. Nothing may be written afterwards. */
  flush(done: (output: 'stored' | 'refused') => void): void {
    if (this.#phase === 'refused') return done('refused')
    this.#onFlushed = done
    if (this.#phase !== 'sending') this.#sendNext()
  }

  /** Drops the unsent chunks and all later ones, as after a refusal. */
  discard(): void {
    this.#phase = 'refused'
    this.#cancelTimer()
    this.#waiting.length = 0
    this.#trackUnsent(-this.#unsentBytes)
    this.#finish('refused')
  }

  #batchWithRoom(bytes: number): Batch {
    const last = this.#waiting.at(-1)
    if (last !== undefined && !this.#ports.limits.exceeds('outputBatchBytesMax', last.length + bytes)) return last
    const batch = { buffer: Buffer.alloc(FIRST_BUFFER_BYTES), length: 0, count: 0 }
    this.#waiting.push(batch)
    return batch
  }

  #sendAfter(delayMs: number): void {
    this.#phase = 'scheduled'
    this.#cancelTimer = this.#ports.clock.setTimer(Math.max(0, Math.ceil(delayMs)), () => this.#sendNext())
  }

  #sendNext(): void {
    this.#cancelTimer()
    const batch = this.#waiting.shift()
    if (batch === undefined) {
      this.#phase = 'idle'
      return this.#finish('stored')
    }
    this.#phase = 'sending'
    this.#sentAtMs = this.#ports.clock.monotonicMs()
    const bytes = new Uint8Array(batch.buffer.subarray(0, batch.length))
    this.#send({ index: this.#storedCount, count: batch.count, bytes }, 0)
  }

  #send(chunks: ChunkBatch, retries: number): void {
    const { type, id } = this.#run
    const args = encode({
      ...this.#identity,
      durationMs: 0,
      outcome: { type: 'progressed' },
      chunks,
    } satisfies JobReport)
    this.#channel.send({ op: 'report', type, id, args }, (reply) => this.#onReply(chunks, retries, reply))
  }

  #onReply(chunks: ChunkBatch, retries: number, reply: HostReply): void {
    if (this.#phase === 'refused') return
    if (reply.type !== 'failure') return this.#onStored(chunks)
    if (reply.code === 'FAILED_PRECONDITION' || retries === RETRIES_MAX) return this.discard()
    const { clock, random } = this.#ports
    this.#cancelTimer = clock.setTimer(backoffMs(random, retries, BACKOFF), () => this.#send(chunks, retries + 1))
  }

  #onStored({ count, bytes }: ChunkBatch): void {
    this.#storedCount += count
    this.#trackUnsent(-bytes.length)
    // A single waiting batch may still get more chunks, so it waits for the interval, unless a flush is waiting.
    const mayGrow = this.#waiting.length === 1 && this.#onFlushed === null
    if (mayGrow) this.#sendAfter(this.#sentAtMs + SEND_INTERVAL_MS - this.#ports.clock.monotonicMs())
    else this.#sendNext()
  }

  #finish(output: 'stored' | 'refused'): void {
    const done = this.#onFlushed
    this.#onFlushed = null
    done?.(output)
  }

  #trackUnsent(bytes: number): void {
    this.#unsentBytes += bytes
    this.#channel.unsentBytes += bytes
  }
}

function append(batch: Batch, bytes: Uint8Array): void {
  const length = batch.length + bytes.length
  if (length > batch.buffer.length) batch.buffer = Buffer.concat([batch.buffer], Math.max(length, 2 * batch.length))
  batch.buffer.set(bytes, batch.length)
  batch.length = length
  batch.count++
}
