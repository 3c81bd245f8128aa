import type { Call } from '../../entity/machine.js'
import type { Outcome } from '../../entity/outcome.js'
import type { PendingWork } from '../../entity/pending-work.js'
import { entityName, type PendingMessage } from '../../entity/rows.js'
import { decode, encode } from '../../entity/values.js'
import { callBytes, type HostReply } from '../messages.js'
import { backoffMs } from '../timing.js'
import { withTraceparent } from '../tracing.js'
import type { ActiveEntity } from './services.js'

const BACKOFF = { initialMs: 20, maxMs: 2_000 }
/** With the backoff above, this attempt comes after about ten seconds. */
const WARN_AT_ATTEMPT = 12
/** After this many failed attempts, a request carries only the receiver's oldest message. */
const PROBE_FROM_ATTEMPT = 4

interface Receiver {
  /** The cluster time from which the next request may be sent. Infinity while a request is in flight. */
  nextSendAtMs: number
  attempt: number
}

/**
 * Delivers the messages of one entity. They stay in order because each receiver has at most one request in flight,
 * which starts with the oldest pending message. They take effect once because every retry uses the same call id.
 */
export class EntityOutbox {
  /** The number of requests in flight. */
  inFlight = 0
  readonly #sender: ActiveEntity
  readonly #receivers = new Map<string, Receiver>()

  constructor(sender: ActiveEntity) {
    this.#sender = sender
  }

  /** Sends committed messages to every receiver that is ready. Returns the time of the next retry, or Infinity. */
  deliver(pending: PendingWork, nowMs: number): number {
    const due = new Map<string, PendingMessage[]>()
    let nextMs = Number.POSITIVE_INFINITY
    for (const message of pending.messages.values()) {
      if (message.revision > this.#sender.committed) break
      const name = `${message.type}/${message.to}`
      const nextSendAtMs = this.#receivers.get(name)?.nextSendAtMs ?? 0
      if (nextSendAtMs > nowMs) nextMs = Math.min(nextMs, nextSendAtMs)
      else if (due.has(name)) due.get(name)!.push(message)
      else due.set(name, [message])
    }
    for (const [name, messages] of due) this.#send(name, messages, pending.messageBytes)
    return nextMs
  }

  #send(name: string, messages: readonly PendingMessage[], senderOutboxBytes: number): void {
    const { ports, router } = this.#sender.shard.host
    const caller = entityName(this.#sender.key)
    const calls: Call[] = []
    let bytes = 0
    const attempt = this.#receivers.get(name)?.attempt ?? 0
    // Probe a receiver that keeps refusing with one message, instead of encoding and sending the backlog each time.
    for (const { id, issuedAt, name: command, args, traceparent, receipt } of attempt < PROBE_FROM_ATTEMPT
      ? messages
      : [messages[0]!]) {
      if (ports.limits.exceeds('requestCallsMax', calls.length + 1)) break
      if (ports.limits.exceeds('messageBytesTarget', bytes)) break
      calls.push(
        withTraceparent(
          { id, issuedAt, name: command, caller, args: encode(args), ...(receipt && { receipt }) },
          traceparent,
        ),
      )
      bytes += callBytes(calls.at(-1)!)
    }
    this.#receivers.set(name, { nextSendAtMs: Number.POSITIVE_INFINITY, attempt })
    this.inFlight++
    const { type, to } = messages[0]!
    // Defer the send to avoid reentrancy, because the receiver may be the sender itself.
    new Promise<HostReply>((resolve) =>
      ports.clock.defer(() => router.send({ op: 'calls', type, id: to, calls, senderOutboxBytes }, resolve)),
    )
      .then((reply) => this.#sender.whenLoaded(() => this.#onReply(name, messages, reply, attempt)))
      .catch(this.#sender.shard.end)
  }

  #onReply(name: string, messages: readonly PendingMessage[], reply: HostReply, attempt: number): void {
    const sender = this.#sender
    const { shard } = sender
    this.inFlight--
    const settle = (outcome: Uint8Array, at: number) => sender.settleMessage(messages[at]!, decode<Outcome>(outcome))
    if (reply.type === 'outcomes' && reply.outcomes.every(settle)) return void this.#receivers.delete(name)
    if (reply.type === 'failure') sender.onUndelivered(messages[0]!, reply)
    if (reply.type === 'failure' && attempt === WARN_AT_ATTEMPT) {
      shard.host.ports.logger.log(
        'warn',
        `messages from ${entityName(sender.key)} to ${name} are waiting: ${reply.message}`,
      )
    }
    const nextSendAtMs = shard.nowMs() + backoffMs(shard.host.ports.random, attempt, BACKOFF)
    this.#receivers.set(name, { nextSendAtMs, attempt: attempt + 1 })
    shard.setAlarm(sender.key.id, nextSendAtMs)
  }
}
