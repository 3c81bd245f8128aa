import { AdmissionQueue, nextSizeEstimate, shedTime } from '../../../common/base/admission-queue.js'
import { BoundedMap } from '../../../common/base/bounded.js'
import { type ClientId, FairPool } from '../../../common/base/fair-pool.js'
import { limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'

const DRAIN_MS = 20
/** Result sizes are remembered for this many connections. */
const ESTIMATES_MAX = 4_096

interface UnaryCall {
  readonly client: ClientId
  readonly timeoutMs: number
  isCancelled(): boolean
  /** What the call counts for while it is in progress. It is evaluated when the call starts. */
  bytes(): number
}

interface WaitingCall extends UnaryCall {
  readonly expiresAt: number
  resolve(release: (() => void) | null): void
}

/**
 * Admits unary calls before they are forwarded. All of them share the node's embedded client, so the store cannot tell
 * their callers apart, and a backlog must be kept here to be fair.
 */
export class UnaryAdmission {
  readonly #clock: Clock
  readonly #inProgress: FairPool
  readonly #queue: AdmissionQueue<WaitingCall>
  #isTimerSet = false

  constructor(clock: Clock, bytesTarget: number) {
    this.#clock = clock
    this.#inProgress = new FairPool(bytesTarget)
    this.#queue = new AdmissionQueue({
      monotonicMs: () => clock.monotonicMs(),
      clientOf: ({ client }) => client,
      shedAtMs: (call) => (call.isCancelled() ? 0 : shedTime(call)),
      mayStart: ({ client }) => this.#inProgress.mayStart(client),
      start: (call) => this.#start(call),
      shed: ({ resolve }) => resolve(null),
    })
  }

  /** Resolves with a function to call when the call has ended, or with null if the call has waited too long. */
  admit(call: UnaryCall): Promise<(() => void) | null> {
    return new Promise((resolve) => {
      this.#queue.enter({ ...call, expiresAt: this.#clock.monotonicMs() + call.timeoutMs, resolve })
      this.#drainLater()
    })
  }

  #start(call: WaitingCall): void {
    const bytes = call.bytes()
    this.#inProgress.add(call.client, bytes)
    call.resolve(() => {
      this.#inProgress.remove(call.client, bytes)
      this.#queue.drain()
    })
  }

  #drainLater(): void {
    if (this.#isTimerSet || this.#queue.isEmpty) return
    this.#isTimerSet = true
    this.#clock.setTimer(DRAIN_MS, () => {
      this.#isTimerSet = false
      this.#queue.drain()
      this.#drainLater()
    })
  }
}

/** Predicts the size of each connection's next read result. */
export class ResultSizes {
  readonly #estimates = new BoundedMap<string, number>(ESTIMATES_MAX)

  expected({ connection }: ClientId): number {
    return this.#estimates.get(connection) ?? limits.valueBytesMax
  }

  observe(client: ClientId, observed: number): void {
    this.#estimates.set(client.connection, nextSizeEstimate({ estimate: this.expected(client), observed }))
  }
}
