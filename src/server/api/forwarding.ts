import type grpc from '@grpc/grpc-js'
import type { GrpcConnector } from '../../client/grpc/connector.js'
import { HoldfastError } from '../../common/base/errors.js'
import { FairPool } from '../../common/base/fair-pool.js'
import { principalOf } from '../../common/grpc/auth-interceptor.js'
import { FORWARD_KEY } from '../../common/grpc/dialer.js'
import { statusOf } from '../../common/grpc/statuses.js'
import type { ServerHello } from '../../common/protocol/requests.js'
import { shareExceeded } from './client-load.js'
import type { ClientSession, SessionHandler } from './client-session.js'

type Call = grpc.ServerDuplexStream<Buffer, Buffer>

/** Each forwarded stream needs a connection of its own to its target. */
const STREAMS_MAX = 2_048

interface ForwardingDeps {
  readonly self: ServerHello
  readonly connector: GrpcConnector
  openSession(hello: ServerHello, handler: SessionHandler): ClientSession
}

/** Forwards the streams that ask for another node, and limits their number. */
export class StreamForwarder {
  readonly #connector: GrpcConnector
  readonly #streams: FairPool

  constructor(connector: GrpcConnector, streamsMax = STREAMS_MAX) {
    this.#streams = new FairPool(streamsMax)
    this.#connector = connector
  }

  /** Takes over the stream and returns true, unless it is for this node. */
  maybeForward(call: Call, self: ServerHello, openSession: ForwardingDeps['openSession']): boolean {
    const target = call.metadata.get(FORWARD_KEY)[0]?.toString()
    if (target === undefined || target === String(self.node)) return false
    const { client } = principalOf(call)
    if (this.#streams.fits(client, 1)) {
      this.#streams.add(client, 1)
      call.once('close', () => this.#streams.remove(client, 1))
      forwardStream(call, target, { self, connector: this.#connector, openSession })
    } else
      call.emit('error', statusOf(new HoldfastError('OVERLOADED', shareExceeded(this.#streams, 'forwarded streams'))))
    return true
  }
}

/**
 * Serves a stream for a node that the client cannot reach (decision 0004). This node connects to the target with its
 * own certificate, which may do anything. So the stream is an ordinary session here, which authorizes, limits and
 * audits every request before it is relayed. Clients name a node, never an address.
 */
function forwardStream(call: Call, target: string, { self, connector, openSession }: ForwardingDeps): void {
  let session: ClientSession | null = null
  // The code is always UNAVAILABLE, because the cause concerns this node's connection and credentials, not the client's.
  const fail = (reason: string): void => {
    const error = new HoldfastError('UNAVAILABLE', `node ${self.node} cannot forward to node ${target}: ${reason}`)
    if (session === null) call.emit('error', statusOf(error))
    else session.abort(error)
  }
  const info = self.nodes.find(({ node }) => String(node) === target)
  if (info === undefined) return fail('it knows no such node')

  const applyBackpressure = (): void => upstream.setPaused(session !== null && session.replyCapacity <= 0)
  const upstream = connector.relay(info.clientAddress, principalOf(call).client.user, {
    onOpen(hello) {
      if (hello.cluster !== self.cluster || hello.node !== info.node) {
        upstream.close()
        return fail(`another node answers at ${info.clientAddress}`)
      }
      session = openSession(hello, {
        submit: (requests) => upstream.send(requests),
        cancelled: (ids) => upstream.cancel(ids),
        drained: applyBackpressure,
        closed: () => upstream.close(),
      })
    },
    onReplies(replies) {
      session?.replies(replies)
      applyBackpressure()
    },
    onClose: (error) => fail(error.message),
  })
  for (const event of ['cancelled', 'close']) call.on(event, () => upstream.close())
}
