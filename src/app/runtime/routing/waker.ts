/** Starts a deployed app that has been scaled to zero hosts, and holds its requests until a host is there. */
import { deployKeys } from '../../../common/base/app-keys.js'
import { keys } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'
import type { Directory } from './directory.js'

const WAKE_INTERVAL_MS = 1_000
/** A request that waits for a host fails and is retried after this time, which keeps renewing the wake key. */
const WAIT_MS = 500

/**
 * Asks the runners for a host, by rewriting the app's *wake key* in the store. The runners act on the key only while
 * its last write is recent, and nobody clears it. If it were cleared as an acknowledgement, a request could be lost
 * when a host stops or a runner crashes at that moment.
 */
export class Waker {
  readonly #ports: Pick<AppPorts, 'db' | 'clock'>
  readonly #app: string
  #isDeployed = false
  #nextWakeMs = Number.NEGATIVE_INFINITY
  #lastWake = Promise.resolve()

  constructor(ports: Pick<AppPorts, 'db' | 'clock'>, app: string) {
    this.#ports = ports
    this.#app = app
  }

  /** Call this repeatedly while a request waits. It writes at most once a second. Returns whether the app is deployed. */
  async wake(): Promise<boolean> {
    const nowMs = this.#ports.clock.monotonicMs()
    if (nowMs >= this.#nextWakeMs) {
      this.#nextWakeMs = nowMs + WAKE_INTERVAL_MS
      // After a failure, a later call tries again.
      this.#lastWake = this.#write().catch(() => {})
    }
    await this.#lastWake
    return this.#isDeployed
  }

  async #write(): Promise<void> {
    const { db } = this.#ports
    // Only a deployed app has runners. We check its `deployed` row, because any caller may create or delete the wake
    // key.
    this.#isDeployed ||= (await db.getEntry(deployKeys.deployed(this.#app))) !== undefined
    if (this.#isDeployed) await db.put(deployKeys.wake(this.#app), null, { codec: 'msgpack' })
  }
}

/** Holds requests while a host starts. It watches the registry meanwhile, so that no backoff adds to a cold start. */
export class HostWaiters {
  readonly #ports: AppPorts
  readonly #directory: Directory
  #waiting: { readonly released: Promise<void>; readonly abort: AbortController } | null = null

  constructor(ports: AppPorts, directory: Directory) {
    this.#ports = ports
    this.#directory = directory
  }

  /** Resolves on `release`, or after half a second at most. */
  wait(): Promise<void> {
    if (this.#waiting === null) {
      const abort = new AbortController()
      const cancel = this.#ports.clock.setTimer(WAIT_MS, () => this.release())
      const released = new Promise((resolve) => abort.signal.addEventListener('abort', resolve)).then(cancel)
      this.#waiting = { released, abort }
      // Without the watch, the next retry finds the host.
      this.#follow(abort.signal).catch(() => {})
    }
    return this.#waiting.released
  }

  release(): void {
    this.#waiting?.abort.abort()
    this.#waiting = null
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const start = keys.registryChanged(this.#directory.app)
    // The first batch is empty, and its refresh covers the time before the watch began.
    for await (const _ of this.#ports.db.watch({ start, end: [...start, 0], signal })) await this.#directory.refresh()
  }
}
