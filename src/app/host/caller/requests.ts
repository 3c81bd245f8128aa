import { errorCatalogue, HoldfastError } from '../../../common/base/errors.js'
import { WheelTimer, TimerWheel } from '../../../common/base/timer-wheel.js'
import type { Call } from '../../entity/machine.js'
import { type Outcome, replyOf } from '../../entity/outcome.js'
import { decode } from '../../entity/values.js'
import { callBytes, type Failure, ownedId, type Reply, type Request, requestBytes, type Target } from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { Router } from '../routing/router.js'
import { backoffMs } from '../timing.js'

const BACKOFF = { firstMs: 4, lastMs: 250 }

/** A call or query from its start to its end, over all attempts. */
export class Pending extends WheelTimer {
  isDone = false
  /** A call whose attempt is open, and one with an earlier attempt that ended without an answer. */
  isSent = false
  mayHaveRun = false
  /** How the last attempt ended. */
  problem: Failure | null = null
  readonly bytes: number
  readonly promise: Promise<unknown>
  readonly #onEnd: (pending: Pending) => void
  #resolve!: (value: unknown) => void
  #reject!: (error: unknown) => void

  constructor(bytes: number, onEnd: (pending: Pending) => void) {
    super()
    this.bytes = bytes
    this.#onEnd = onEnd
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  override onDue(): void {
    this.fail(this.problem ?? { code: 'DEADLINE_EXCEEDED', message: 'no answer came before the deadline' })
  }

  resolve(value: unknown): void {
    if (this.#end()) this.#resolve(value)
  }

  /** Ends with an encoded `Outcome`. */
  settle(outcome: Uint8Array): void {
    try {
      this.resolve(replyOf(decode<Outcome>(outcome)))
    } catch (error) {
      if (this.#end()) this.#reject(error)
    }
  }

  fail({ code, message }: Pick<Failure, 'code' | 'message'>): void {
    if (!this.#end()) return
    if (this.isSent || this.mayHaveRun) {
      this.#reject(new HoldfastError('OUTCOME_UNKNOWN', `the call may have run, or may still: ${message}`))
    } else this.#reject(new HoldfastError(code, message, { mayHaveBeenApplied: false }))
  }

  #end(): boolean {
    if (this.isDone) return false
    this.isDone = true
    this.#onEnd(this)
    return true
  }
}

/** The open calls to one entity, in order. */
interface Lane extends Target {
  readonly name: string
  calls: { readonly call: Call; readonly pending: Pending }[]
  tries: number
}

/**
 * The open requests of a caller: bounds, deadlines and retries. Calls to one entity keep their order, as they have one
 * open request at a time, which begins with the oldest of them; the others gather for the next.
 */
export class Requests {
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #wheel: TimerWheel
  readonly #lanes = new Map<string, Lane>()
  #newLanes: Lane[] = []
  #count = 0
  #bytes = 0
  #onDrained: (() => void) | null = null

  constructor(ports: AppPorts, router: Router) {
    this.#ports = ports
    this.#router = router
    this.#wheel = new TimerWheel(ports.clock)
  }

  /** Resolves with the reply. */
  call({ kind, id }: Target, given: Call, deadlineMs: number): Promise<unknown> {
    const { user } = this.#ports
    const call = user === undefined ? given : { ...given, id: ownedId(given.id, user) }
    const pending = this.#admit(callBytes(call), deadlineMs)
    if (pending.isDone) return pending.promise
    const name = `${kind}/${id}`
    let lane = this.#lanes.get(name)
    if (lane === undefined) {
      lane = { name, kind, id, calls: [], tries: 0 }
      this.#lanes.set(name, lane)
      this.#sendSoon(lane)
    }
    // Calls that have timed out behind a request that hangs must not pile up.
    if (lane.calls.length > 2 * this.#count) lane.calls = lane.calls.filter((each) => !each.pending.isDone)
    lane.calls.push({ call, pending })
    return pending.promise
  }

  /** For requests that may be repeated freely. Ends with the reply of their outcome, or with the updates of a poll. */
  query(request: Request, deadlineMs: number | null): Pending {
    const pending = this.#admit(requestBytes(request), deadlineMs)
    this.#attempt(request, pending, 0)
    return pending
  }

  /** Takes no more requests, and resolves once the open ones have ended. */
  async drain(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onDrained = resolve
      if (this.#count === 0) resolve()
    })
    this.#wheel.close()
  }

  #admit(bytes: number, deadlineMs: number | null): Pending {
    const { clock, limits } = this.#ports
    const pending = new Pending(bytes, this.#ended)
    const isFull = limits.exceeds('callerCallsMax', this.#count + 1) || limits.exceeds('callerBytesMax', this.#bytes)
    this.#count++
    this.#bytes += bytes
    if (this.#onDrained !== null) pending.fail({ code: 'CANCELLED', message: 'the app is closed' })
    // Without a deadline it is the next poll of a watcher, which was admitted before.
    else if (deadlineMs === null) return pending
    else if (isFull) pending.fail({ code: 'OVERLOADED', message: 'too many calls are open already; await some' })
    else this.#wheel.arm(pending, clock.monotonicMs() + deadlineMs)
    return pending
  }

  readonly #ended = (pending: Pending): void => {
    this.#wheel.disarm(pending)
    this.#bytes -= pending.bytes
    if (--this.#count === 0) this.#onDrained?.()
  }

  #attempt(request: Request, pending: Pending, tries: number): void {
    if (pending.isDone) return
    this.#router.send(request, (reply) => {
      if (reply.is === 'outcomes') pending.settle(reply.outcomes[0]!)
      else if (reply.is !== 'failure') pending.resolve(reply)
      else if (!isRetried(reply)) pending.fail(reply)
      else if (!pending.isDone) {
        pending.problem = reply
        this.#later(tries, () => this.#attempt(request, pending, tries + 1))
      }
    })
  }

  /** After the callers that were just answered have made their next calls. */
  #sendSoon(lane: Lane): void {
    if (this.#newLanes.push(lane) > 1) return
    void Promise.resolve().then(() => {
      const lanes = this.#newLanes
      this.#newLanes = []
      for (const each of lanes) this.#send(each)
    })
  }

  #send(lane: Lane): void {
    const { limits } = this.#ports
    lane.calls = lane.calls.filter(({ pending }) => !pending.isDone)
    if (lane.calls.length === 0) return void this.#lanes.delete(lane.name)
    const calls: Call[] = []
    const sent: Pending[] = []
    let bytes = 0
    for (const { call, pending } of lane.calls) {
      if (limits.exceeds('requestCallsMax', calls.length + 1) || limits.exceeds('messageBytesTarget', bytes)) break
      pending.isSent = true
      calls.push(call)
      sent.push(pending)
      bytes += pending.bytes
    }
    const request = { op: 'calls', kind: lane.kind, id: lane.id, calls } as const
    const hasLeft = this.#router.send(request, (reply) => this.#answered(lane, sent, reply))
    if (!hasLeft) for (const pending of sent) pending.isSent = false
  }

  #answered(lane: Lane, sent: readonly Pending[], reply: Reply): void {
    for (const pending of sent) pending.isSent = false
    if (reply.is === 'outcomes') for (const [at, outcome] of reply.outcomes.entries()) sent[at]!.settle(outcome)
    if (reply.is === 'failure') {
      for (const pending of sent) {
        pending.mayHaveRun ||= reply.mayHaveRun === true
        pending.problem = reply
        if (!isRetried(reply)) pending.fail(reply)
      }
      if (isRetried(reply)) return this.#later(lane.tries++, () => this.#send(lane))
    }
    lane.tries = 0
    this.#sendSoon(lane)
  }

  #later(tries: number, action: () => void): void {
    this.#ports.clock.setTimer(backoffMs(this.#ports.random, tries, BACKOFF), action)
  }
}

function isRetried({ code }: Failure): boolean {
  return errorCatalogue[code].retry === 'sdk'
}
