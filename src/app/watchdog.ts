import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { Worker } from 'node:worker_threads'
import type { Logger } from '../common/base/ports.js'
import type { ConnectOptions } from '../client/connect.js'
import type { EntityKey } from './entity/rows.js'
import type { Watchdog } from './host/ports.js'

export interface WatchdogData {
  readonly app: string
  readonly entityTypes: readonly string[]
  readonly cluster: ConnectOptions
  /** After this time in one handler the process is ended. */
  readonly limitMs: number
  /** Shared: a count of entries and exits, which is odd inside; the position of the kind; group; length of the id; id. */
  readonly running: Int32Array
}

const RUNNING_LENGTH = 2_048

/**
 * A command that never returns would stop its host, then the one that takes over, and so on. So a thread watches whose
 * code runs, parks that entity, and ends the process.
 */
export class WatchdogThread implements Watchdog {
  readonly #running = new Int32Array(new SharedArrayBuffer(RUNNING_LENGTH * Int32Array.BYTES_PER_ELEMENT))
  readonly #kinds: readonly string[]
  readonly #worker: Worker

  constructor(data: Omit<WatchdogData, 'running'>, logger: Logger) {
    // By the name of the package, as this module may have been bundled.
    const root = dirname(createRequire(import.meta.url).resolve('holdfast/package.json'))
    const workerData: WatchdogData = { ...data, running: this.#running }
    this.#kinds = data.entityTypes
    this.#worker = new Worker(join(root, 'dist/src/app/watchdog-worker.js'), { workerData, execArgv: [] })
    this.#worker.on('error', (error) => logger.log('error', `the watchdog has failed: ${error.message}`, { error }))
    this.#worker.unref()
  }

  enter({ shard, id }: EntityKey): void {
    const running = this.#running
    running[1] = this.#kinds.indexOf(shard[1])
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
