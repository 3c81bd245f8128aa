import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { Worker } from 'node:worker_threads'
import type { ConnectOptions } from '../client/types.js'
import type { Logger } from '../common/base/ports.js'
import type { EntityKey } from './entity/rows.js'
import type { Watchdog } from './host/ports.js'

/** The configuration passed to the watchdog's worker thread. */
export interface WatchdogData {
  readonly app: string
  readonly entityTypes: readonly string[]
  readonly cluster: ConnectOptions
  /** The process is killed when one handler has run for this long. */
  readonly limitMs: number
  /**
   * Shared memory that describes the running handler:
   * - `[0]` counts entries into and exits from user code, so it is odd while user code runs.
   * - `[1]` is an index into `entityTypes`, and `[2]` is the shard number.
   * - `[3]` is the length of the entity id, whose UTF-16 code units follow.
   */
  readonly running: Int32Array
}

const RUNNING_LENGTH = 2_048

/**
 * Protects an app from a handler that never returns, which would block its host, then the host that takes over, and so
 * on. A worker thread (watchdog-worker.ts) detects the handler, suspends its entity and kills the process.
 */
export class WatchdogThread implements Watchdog {
  readonly #running = new Int32Array(new SharedArrayBuffer(RUNNING_LENGTH * Int32Array.BYTES_PER_ELEMENT))
  readonly #entityTypes: readonly string[]
  readonly #worker: Worker

  constructor(data: Omit<WatchdogData, 'running'>, logger: Logger) {
    // Locate the worker through the package name, because this module may have been bundled.
    const root = dirname(createRequire(import.meta.url).resolve('holdfast/package.json'))
    const workerData: WatchdogData = { ...data, running: this.#running }
    this.#entityTypes = data.entityTypes
    this.#worker = new Worker(join(root, 'dist/src/app/watchdog-worker.js'), { workerData, execArgv: [] })
    this.#worker.on('error', (error) => logger.log('error', `the watchdog has failed: ${error.message}`, { error }))
    this.#worker.unref()
  }

  enter({ shard, id }: EntityKey): void {
    const running = this.#running
    running[1] = this.#entityTypes.indexOf(shard[1])
    running[2] = shard[2]
    running[3] = id.length
    for (let at = 0; at < id.length; at++) running[4 + at] = id.charCodeAt(at)
    Atomics.add(running, 0, 1)
  }

  leave(): void {
    Atomics.add(this.#running, 0, 1)
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}
