import type { GroupKey } from '../../entity/rows.js'
import {
  type Envelope,
  type Order,
  orderBytes,
  PROTOCOL,
  type Request,
  type Respond,
  requestBytes,
  unavailable,
} from '../messages.js'
import type { AppPorts } from '../ports.js'
import { Channel } from './channel.js'

/** Interval of pings. */
export const BEAT_MS = 200
/** A host that is silent for a second is passed over. */
const SILENT_BEATS_MAX = 5
/** Its connection is replaced only later, as a new one takes longer than a ping. */
const DEAD_BEATS_MAX = 15

/** The standing connection to one host, which also tells whether that host can be reached. */
export class Link {
  /** 'new': not heard from yet, and not silent for long; requests wait. */
  state: 'new' | 'up' | 'down' = 'new'
  /** Why it is down. */
  problem = ''
  /** How often it has given up on its open requests. */
  failures = 0
  readonly #ports: AppPorts
  readonly #ends: { readonly address: string; readonly to: string; readonly from: string | null }
  readonly #onChange: () => void
  readonly #open = new Map<number, Respond>()
  #unsent: (() => void)[] = []
  #channel: Channel | null = null
  #requests = 0
  #isLeaving = false

  /** `onChange`: the state has changed, or the host may have given up groups. */
  constructor(ports: AppPorts, ends: { address: string; to: string; from: string | null }, onChange: () => void) {
    this.#ports = ports
    this.#ends = ends
    this.#onChange = onChange
    this.#dial()
  }

  /** Whether requests may be sent. A host that leaves is down, but still serves the groups that it has. */
  get isAnswering(): boolean {
    if (this.state !== 'down') return true
    return this.#isLeaving && this.#channel !== null && this.#channel.silentBeats < SILENT_BEATS_MAX
  }

  send(request: Request, needs: number | 'owned', respond: Respond): void {
    this.#ask(['request', ++this.#requests, request, needs], requestBytes(request), respond)
  }

  /** Fails if the link has had more than these `failures`: orders build on the ones before. */
  order(failures: number, order: Order, respond: Respond): void {
    if (failures === this.failures) this.#ask(['order', ++this.#requests, order], orderBytes(order), respond)
    else this.#ports.clock.defer(() => respond(unavailable(this.problem)))
  }

  /** Calls `done` once the host has released the group, or does not answer. */
  askToRelease([, kind, group]: GroupKey, done: () => void): void {
    this.#ask(['release', ++this.#requests, kind, group], 2 * kind.length, done)
  }

  beat(): void {
    const channel = this.#channel
    if (channel === null) return this.#dial()
    channel.send(['ping'])
    if (++channel.silentBeats >= DEAD_BEATS_MAX) channel.close('it does not answer')
    else if (channel.silentBeats >= SILENT_BEATS_MAX) this.#fail('it does not answer')
  }

  close(): void {
    this.#channel?.close('the connection was closed')
  }

  #ask(envelope: Envelope, bytes: number, respond: Respond): void {
    this.#open.set(this.#requests, respond)
    if (this.state === 'new') this.#unsent.push(() => this.#send(envelope, bytes))
    else this.#send(envelope, bytes)
  }

  #send(envelope: Envelope, bytes: number): void {
    if (this.#ends.from === null) this.#channel?.send(envelope, bytes)
    else this.#channel?.sendInOrder(envelope, bytes)
  }

  #dial(): void {
    const { address, to, from } = this.#ends
    this.#channel = new Channel(this.#ports, address, {
      onEnvelope: (envelope) => this.#take(envelope),
      onClose: (reason) => {
        this.#channel = null
        this.#isLeaving = false
        this.#fail(reason)
      },
    })
    this.#channel.send(['hello', PROTOCOL, to, from])
  }

  #take(envelope: Envelope): void {
    if (envelope[0] === 'reply') {
      const respond = this.#open.get(envelope[1])
      this.#open.delete(envelope[1])
      respond?.(envelope[2])
    } else if (envelope[0] === 'pong' && this.state !== 'up' && !this.#isLeaving) {
      this.state = 'up'
      for (const send of this.#unsent.splice(0)) send()
      this.#onChange()
    } else if (envelope[0] === 'leaving') {
      // Open requests are still answered.
      this.#isLeaving = true
      this.#goDown('it is stopping')
    } else if (envelope[0] === 'released') this.#onChange()
    else if (envelope[0] === 'seen') this.#ports.versions.see(envelope[1])
  }

  #fail(reason: string): void {
    const wereSent = this.state !== 'new'
    const open = [...this.#open.values()]
    this.failures++
    this.#open.clear()
    this.#unsent = []
    this.#goDown(reason)
    const failure = unavailable(this.problem)
    for (const respond of open) respond(wereSent ? { ...failure, mayHaveRun: true } : failure)
  }

  #goDown(reason: string): void {
    this.problem = `host ${this.#ends.to} at ${this.#ends.address}: ${reason}`
    if (this.state === 'down') return
    this.state = 'down'
    this.#onChange()
  }
}
