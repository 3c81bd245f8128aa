/**
 * The main thread's side of the watchdog. It writes what user code is running to shared memory, where the watchdog's
 * thread can read it even while this thread is blocked.
 */
import { randomUUID } from 'node:crypto'
import inspector from 'node:inspector'
import type { Worker } from 'node:worker_threads'
import type { ConnectOptions } from '../../client/types.js'
import type { Logger } from '../../common/base/ports.js'
import { hostModuleUrl } from '../../common/process/package.js'
import type { EntityKey } from '../model/entity/rows.js'
import type { HandlerScope, Invocation } from '../runtime/base/ports.js'
import { holdWhile } from '../runtime/base/shared-switch.js'
import { PULSE, RUNNING } from './watchdog-memory.js'

export interface WatchdogOptions {
  readonly app: string
  readonly entityTypes: readonly string[]
  readonly cluster: ConnectOptions
  /** The process is killed when an entity's code has run for this long. No handler is blamed sooner. */
  readonly limitMs: number
  /** How long a task or consumer may block the event loop, unless its own timeout is shorter. */
  readonly handlerLimitMs: number
  /** In a deployed host, the pipe for `reportInput`. */
  readonly runnerFd?: number | undefined
}

/** What the main thread reports when the watchdog interrupts it. */
export interface ProbeResult {
  readonly isDebugged: boolean
  readonly handler: Omit<HandlerScope, 'onUnhandledRejection'> | null
}

/** The configuration passed to the watchdog's worker thread. */
export interface WatchdogData extends WatchdogOptions {
  /** The `Symbol.for` key of a global function on the main thread that returns a `ProbeResult`. */
  readonly probeKey: string
  /** Replaces `ProbeResult.isDebugged` in runtimes that cannot probe. */
  readonly wasDebuggedAtStart: boolean
  /** Shared memory that shows whether the event loop is running. `PULSE` names its positions. */
  readonly pulse: Int32Array
  /** Shared memory that describes the current call of an entity's code. `RUNNING` names its positions. */
  readonly running: Int32Array
  /** Shared memory with the running `Invocation`. It is copied, because hashing every input would cost more. */
  readonly invocationBytes: Uint8Array
}

const RUNNING_LENGTH = 2_048
/** The size limit of a frame. The parts that are never written take no memory. */
const INVOCATION_BYTES = 4 * 1024 * 1024
const PULSE_MS = 100

/**
 * Protects an app from a handler that never returns, which would block its host, then the host that takes over, and so
 * on. A worker thread (watchdog-worker.ts) detects the handler, quarantines its input or fails its task, and kills the
 * process.
 */
export class WatchdogThread {
  readonly #running = new Int32Array(new SharedArrayBuffer(RUNNING_LENGTH * Int32Array.BYTES_PER_ELEMENT))
  readonly #pulse = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
  readonly #invocationBytes = Buffer.from(new SharedArrayBuffer(INVOCATION_BYTES))
  readonly #entityTypes: readonly string[]
  readonly #worker: Worker
  readonly #probeKey = `holdfast.watchdog.${randomUUID()}`
  readonly #pulseTimer: NodeJS.Timeout
  /** The handler's name at the start of `#invocationBytes`. Most invocations have the same one as the last. */
  #sharedHandler = { name: '', bytes: 0 }

  constructor(data: WatchdogOptions, logger: Logger, currentScope: () => HandlerScope | undefined) {
    const workerData: WatchdogData = {
      ...data,
      running: this.#running,
      invocationBytes: this.#invocationBytes,
      pulse: this.#pulse,
      probeKey: this.#probeKey,
      wasDebuggedAtStart: isInspectorOpen(),
    }
    this.#entityTypes = data.entityTypes
    // Bundlers recognize an imported `Worker`, and fail unless they can resolve its file at build time.
    const threads = process.getBuiltinModule('node:worker_threads')
    this.#worker = new threads.Worker(hostModuleUrl('app/process/watchdog-worker'), { workerData, execArgv: [] })
    this.#worker.on('error', (error: Error) =>
      logger.log('error', `the watchdog has failed: ${error.message}`, { error }),
    )
    this.#worker.unref()
    this.#pulseTimer = setInterval(() => Atomics.add(this.#pulse, PULSE.beats, 1), PULSE_MS).unref()
    const probe = (): ProbeResult => ({ isDebugged: inspector.url() !== undefined, handler: currentScope() ?? null })
    Object.defineProperty(globalThis, Symbol.for(this.#probeKey), { value: probe, configurable: true })
  }

  enter({ shard, id }: EntityKey, invocation?: Invocation): void {
    const running = this.#running
    running[RUNNING.entityType] = this.#entityTypes.indexOf(shard.type)
    running[RUNNING.shardNumber] = shard.number
    running[RUNNING.handlerEnd] = 0
    if (invocation !== undefined) this.#share(invocation)
    running[RUNNING.isFromClient] = Number(invocation !== undefined && !invocation.isScheduled)
    running[RUNNING.idLength] = id.length
    for (let at = 0; at < id.length; at++) running[RUNNING.idStart + at] = id.charCodeAt(at)
    Atomics.add(running, RUNNING.counter, 1)
  }

  leave(): void {
    Atomics.add(this.#running, RUNNING.counter, 1)
  }

  /** Counts a task or consumer as running until `action` has returned, and any promise from it has settled. */
  trackHandler<T>(action: () => T): T {
    Atomics.add(this.#pulse, PULSE.openHandlers, 1)
    return holdWhile(() => Atomics.sub(this.#pulse, PULSE.openHandlers, 1), action)
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
    clearInterval(this.#pulseTimer)
    Reflect.deleteProperty(globalThis, Symbol.for(this.#probeKey))
  }

  #share({ handler, input }: Invocation): void {
    const shared = this.#invocationBytes
    const bytes = typeof input === 'string' ? Buffer.from(input) : input
    if (handler !== this.#sharedHandler.name) this.#sharedHandler = { name: handler, bytes: shared.write(handler) }
    const start = this.#sharedHandler.bytes
    if (start + bytes.length > shared.length) return
    shared.set(bytes, start)
    this.#running[RUNNING.handlerEnd] = start
    this.#running[RUNNING.inputEnd] = start + bytes.length
  }
}

/** Bun's inspector has no URL, so its flag and the variable that editors set are checked too. */
function isInspectorOpen(): boolean {
  const hasFlag = process.execArgv.some((flag) => /^--inspect(-brk|-wait)?(=|$)/.test(flag))
  return inspector.url() !== undefined || hasFlag || Boolean(process.env.BUN_INSPECT)
}
