import { RecordingClient } from './recording-client.js'
import type { WorkloadContext } from './types.js'

/** Clients pause briefly between calls, because the aim is to test faults rather than overload. */
const THINK_MS = { from: 2, to: 12 }

/** Clients that repeat a given step until they are stopped. */
export class ClientLoops {
  readonly #context: WorkloadContext
  readonly #loops: Promise<void>[] = []
  #isStopped = false

  constructor(context: WorkloadContext) {
    this.#context = context
  }

  /** Starts `count` more clients that repeat `step`, with a random pause in the range `thinkMs` after each. */
  start(count: number, step: (client: RecordingClient) => Promise<unknown>, thinkMs = THINK_MS): void {
    for (let left = count; left > 0; left--) {
      const db = this.#context.connection(this.#loops.length)
      const loop = this.#loop(new RecordingClient({ ...this.#context, db }), step, thinkMs)
      // `stop` rethrows the error. Until then it must not count as an unhandled rejection.
      loop.catch(() => {})
      this.#loops.push(loop)
    }
  }

  async #loop(
    client: RecordingClient,
    step: (client: RecordingClient) => Promise<unknown>,
    thinkMs: typeof THINK_MS,
  ): Promise<void> {
    const { random } = this.#context
    while (!this.#isStopped) {
      await step(client)
      const waitMs = thinkMs.from + random() * (thinkMs.to - thinkMs.from)
      await new Promise((resolve) => setTimeout(resolve, waitMs))
    }
  }

  /** Resolves when no calls are in progress; rejects with a client's error. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#loops)
  }
}
