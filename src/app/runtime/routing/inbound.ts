import type { Principal } from '../../../common/access/principal.js'
import { encode } from '../../model/entity/values/values.js'
import {
  clientOf,
  DONE,
  type Envelope,
  type Failure,
  failure,
  failureOf,
  HOST_PROTOCOL_VERSION,
  type HostReply,
  isMessage,
  type Respond,
  replyBytes,
  SHED,
  senderOf,
} from '../base/messages.js'
import type { OperationsReport } from '../base/operations.js'
import type { AppPorts, HostConnection, HostConnectionEvents } from '../base/ports.js'
import { CallerGuard, type Serve } from './caller-guard.js'
import { Channel } from './channel.js'
import type { ReceivedEnvelope } from './frame-validation.js'
import { PermissionWait } from './permission-wait.js'
import type { SilenceReport } from './pinger.js'
import { refusalOf } from './protocol-version.js'
import type { LocalHost, Router } from './router.js'

/** A connection is closed after this many silent ticks (30 seconds). A peer pings even an idle one every 10 seconds. */
const SILENT_TICKS_MAX = 150

const INVALID_REQUEST = failure({
  code: 'INVALID_ARGUMENT',
  message: "the request is malformed, too large or unknown to the host; call it with the host's release of Holdfast",
})

/**
 * Accepts connections from callers and other hosts, and dispatches their envelopes to the host in this process. An
 * envelope is a tuple that starts with its name. In those that expect a reply, the request id comes next.
 */
export class InboundConnections {
  readonly #ports: AppPorts
  readonly #host: LocalHost
  readonly #router: Router
  /** Maps each channel to whether it has completed the `hello` handshake. */
  readonly #channels = new Map<Channel, boolean>()
  /** For the channels of peers with another protocol version, the reply to all their requests. */
  readonly #refusals = new WeakMap<Channel, Failure>()
  readonly #startedMs: number
  #isDraining = false
  #isLeaving = false

  constructor(ports: AppPorts, host: LocalHost, router: Router) {
    this.#ports = ports
    this.#host = host
    this.#router = router
    this.#startedMs = ports.clock.monotonicMs()
  }

  accept(connection: HostConnection, principal?: Principal): HostConnectionEvents {
    const guard = principal && new CallerGuard(principal, this.#router.directory, this.#ports.limits)
    const wait = guard && new PermissionWait(this.#ports.clock, () => guard.canAuthorize())
    const channel: Channel = new Channel(this.#ports, connection, {
      onEnvelope: (received) => {
        for (const envelope of wait?.take(received) ?? [received]) this.#onEnvelope(channel, envelope, guard)
      },
      onProtocolError: guard && ((error) => guard.onProtocolError(error)),
      onClose: () => {
        this.#channels.delete(channel)
        this.#host.worker.forget(channel)
      },
    })
    this.#channels.set(channel, false)
    return channel
  }

  /**
   * Tells all connected processes that this host has `released` shards, is `draining` (finishing its tasks before it
   * stops), is `leaving` (taking no more shards), or has changed the app's list of hosts.
   */
  announce(notice: 'released' | 'draining' | 'leaving' | 'registryChanged'): void {
    this.#isDraining ||= notice === 'draining'
    this.#isLeaving ||= notice === 'leaving'
    this.#broadcast([notice])
  }

  /** Tells all connected processes that another host has stopped answering our pings. */
  reportSilence(report: SilenceReport): void {
    this.#broadcast(['silent', ...report])
  }

  #broadcast(envelope: Envelope): void {
    for (const [channel, isGreeted] of this.#channels) if (isGreeted) channel.send(envelope)
  }

  tick(): void {
    for (const channel of this.#channels.keys()) {
      channel.silentTicks++
      if (channel.silentTicks > SILENT_TICKS_MAX) channel.close('silent')
    }
  }

  close(): void {
    for (const channel of this.#channels.keys()) channel.close('stopped')
  }

  /** New calls and queries wait for their turn. They are not begun if their connection has closed by then. */
  #admit(channel: Channel, ...[request, minVersion, respond]: Parameters<Serve>): void {
    const isCallOrQuery = request.op === 'calls' || request.op === 'query'
    if (!isCallOrQuery || isMessage(request)) return this.#serve(request, minVersion, respond)
    // The call of an awaited step belongs to a request that has been admitted already.
    const sender = senderOf(request)
    if (sender?.isFromStep && sender.awaitedBy !== undefined) return this.#serve(request, minVersion, respond)
    const run = () => {
      try {
        if (this.#channels.has(channel)) this.#serve(request, minVersion, respond)
      } catch (error) {
        channel.fail(error)
      }
    }
    this.#ports.scheduler.request(clientOf(request), { run, refuse: () => respond(SHED) })
  }

  readonly #serve: Serve = (request, minVersion, respond) => {
    // 'owned' marks a request that was forwarded while its shard moves. It is served only if we still own the shard.
    if (minVersion === 'owned') this.#host.serveOwned(request, respond)
    else this.#router.receive(request, minVersion, respond)
  }

  #greet(channel: Channel, [, protocol, to, from]: Extract<Envelope, { 0: 'hello' }>): void {
    // The peer may be looking for an earlier host that had our address.
    if (to !== this.#host.name || this.#isLeaving) return channel.close('the host is gone')
    this.#channels.set(channel, true)
    // A peer with another protocol version stays connected, and each of its requests gets an error that explains the
    // mismatch. Closing the connection would leave its user without the reason.
    if (protocol !== HOST_PROTOCOL_VERSION) this.#refusals.set(channel, refusalOf(protocol, { isHost: from !== null }))
    else if (from !== null) this.#router.onHostSeen(from)
    if (this.#isDraining) channel.send(['draining'])
    channel.send(['pong'])
  }

  #onEnvelope(channel: Channel, envelope: ReceivedEnvelope, guard?: CallerGuard): void {
    guard?.check(envelope)
    const refusal = this.#refusals.get(channel) ?? (envelope[0] === 'invalid' ? INVALID_REQUEST : undefined)
    if (envelope[0] === 'hello') this.#greet(channel, envelope)
    else if (this.#channels.get(channel) !== true) throw new Error('the connection did not begin with hello')
    else if (envelope[0] === 'ping') channel.send(['pong'])
    else if (envelope[0] === 'seen') this.#ports.versions.see(envelope[1])
    else if (refusal !== undefined && typeof envelope[1] === 'number')
      channel.send(['reply', envelope[1], refusal], replyBytes(refusal))
    else if (envelope[0] === 'request') {
      const [, requestId, request, minVersion] = envelope
      const respond: Respond = (reply) => channel.sendCausally(['reply', requestId, reply], replyBytes(reply))
      const admit: Serve = (...args) => this.#admit(channel, ...args)
      if (guard === undefined) admit(request, minVersion, respond)
      else guard.authorizeAndServe(request, minVersion, respond, admit)
    } else if (envelope[0] === 'worker') {
      const [, requestId, request] = envelope
      this.#host.worker.serve(channel, request, (reply) =>
        channel.sendCausally(['reply', requestId, reply], replyBytes(reply)),
      )
    } else if (envelope[0] === 'release') {
      const [, requestId, type, shard] = envelope
      this.#host.release(type, shard, () => channel.send(['reply', requestId, DONE]))
    } else if (envelope[0] === 'operations') {
      const reply = this.#reportOperations(guard)
      channel.send(['reply', envelope[1], reply], replyBytes(reply))
    }
  }

  #reportOperations(guard: CallerGuard | undefined): HostReply {
    try {
      guard?.requireInspect()
    } catch (error) {
      return failureOf(error)
    }
    const { clock, operations } = this.#ports
    const report: OperationsReport = {
      uptimeMs: Math.round(clock.monotonicMs() - this.#startedMs),
      operations: [...operations.tallies].map(([operation, { outcomes, buckets, totalMs }]) => ({
        ...operation,
        outcomes,
        buckets,
        totalMs,
      })),
      queuedSince: this.#host.queuedSince(),
      longestRunning: this.#host.longestRunning(),
    }
    return { type: 'outcomes', outcomes: [encode(report)] }
  }
}
