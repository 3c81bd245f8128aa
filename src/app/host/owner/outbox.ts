import type { Call } from '../../entity/machine.js'
import type { Outcome } from '../../entity/outcome.js'
import { nameOf, type OwedMessage } from '../../entity/rows.js'
import { decode, encode } from '../../entity/values.js'
import { callBytes, type Reply } from '../messages.js'
import { backoffMs } from '../timing.js'
import type { Resident } from './resident.js'

const BACKOFF = { firstMs: 20, lastMs: 2_000 }
/** After about ten seconds. */
const WARN_AT_TRY = 12

interface Receiver {
  /** Cluster time from which the next request may leave; Infinity while one is open. */
  freeAtMs: number
  tries: number
}

/**
 * Delivers the messages of one entity. They stay in order, as a receiver has one open request at a time, which begins
 * with the oldest message that is owed to it. They run once, as every copy has the same id.
 */
export class Outbox {
  /** Number of open requests. */
  open = 0
  readonly #sender: Resident
  readonly #receivers = new Map<string, Receiver>()

  constructor(sender: Resident) {
    this.#sender = sender
  }

  /** Sends the committed messages whose receivers are free. Returns when to call this again at the latest. */
  deliver(owed: Iterable<OwedMessage>, nowMs: number): number {
    const due = new Map<string, OwedMessage[]>()
    let nextMs = Number.POSITIVE_INFINITY
    for (const message of owed) {
      if (message.n > this.#sender.committed) break
      const name = `${message.kind}/${message.to}`
      const freeAtMs = this.#receivers.get(name)?.freeAtMs ?? 0
      if (freeAtMs > nowMs) nextMs = Math.min(nextMs, freeAtMs)
      else if (due.get(name)?.push(message) === undefined) due.set(name, [message])
    }
    for (const [name, messages] of due) this.#send(name, messages)
    return nextMs
  }

  #send(name: string, messages: readonly OwedMessage[]): void {
    const { ports, router } = this.#sender.group.host
    const caller = nameOf(this.#sender.key)
    const calls: Call[] = []
    let bytes = 0
    for (const { id, since, name: command, args } of messages) {
      if (ports.limits.exceeds('requestCallsMax', calls.length + 1)) break
      if (ports.limits.exceeds('messageBytesTarget', bytes)) break
      calls.push({ id, since, name: command, caller, args: encode(args) })
      bytes += callBytes(calls.at(-1)!)
    }
    const tries = this.#receivers.get(name)?.tries ?? 0
    this.#receivers.set(name, { freeAtMs: Number.POSITIVE_INFINITY, tries })
    this.open++
    const { kind, to } = messages[0]!
    // Outside of this step's stack: the receiver may be the sender itself.
    new Promise<Reply>((resolve) => ports.clock.defer(() => router.send({ op: 'calls', kind, id: to, calls }, resolve)))
      .then((reply) => this.#sender.whenLoaded(() => this.#answered(name, messages, reply, tries)))
      .catch(this.#sender.group.end)
  }

  #answered(name: string, messages: readonly OwedMessage[], reply: Reply, tries: number): void {
    const sender = this.#sender
    const { group } = sender
    this.open--
    const settle = (outcome: Uint8Array, at: number) => sender.settle(messages[at]!, decode<Outcome>(outcome))
    if (reply.is === 'outcomes' && reply.outcomes.every(settle)) return void this.#receivers.delete(name)
    if (reply.is === 'failure' && tries === WARN_AT_TRY) {
      group.host.ports.logger.log(
        'warn',
        `messages from ${nameOf(sender.key)} to ${name} are waiting: ${reply.message}`,
      )
    }
    const freeAtMs = group.nowMs() + backoffMs(group.host.ports.random, tries, BACKOFF)
    this.#receivers.set(name, { freeAtMs, tries: tries + 1 })
    group.wakeAt(sender.key.id, freeAtMs)
  }
}
