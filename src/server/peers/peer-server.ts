import type grpc from '@grpc/grpc-js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Logger } from '../../common/base/ports.js'
import { listen } from '../../common/grpc/listener.js'
import { peerMethods } from '../../common/grpc/methods.js'
import { holdfastErrorOf, statusOf } from '../../common/grpc/statuses.js'
import { Peer } from '../../common/protocol/generated/peer.js'
import { decodeMessage, encodeMessage } from '../../common/protocol/wire/frames.js'
import type { MethodCodecs } from '../../common/protocol/wire/runtime.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import { type PeerIncarnation, PeerSession } from './peer-session.js'
import type { PeerHandler } from './peer-types.js'
import { ProblemLog } from './problem-log.js'

/** A session ends if the other node sends nothing for 10 ticks of one second. */
const TICK_MS = 1_000
const SILENT_TICKS_MAX = 10

export interface PeerServer {
  /** The port that is bound, useful if 0 was requested. */
  readonly port: number
  /** Ends all sessions, and closes the remaining connections after `graceMs`. */
  close(graceMs: number): Promise<void>
  /** Number of connections from other nodes. */
  readonly connections: number
}

/**
 * Starts the gRPC server for other nodes: message sessions, joining, bootstrap and identification. Rejects if the port
 * cannot be bound.
 */
export async function startPeerServer(options: {
  host: string
  port: number
  handler: PeerHandler
  logger: Logger
  tls?: ListenerTls | null
  connectionsMax?: number
}): Promise<PeerServer> {
  const { handler, logger } = options
  const problems = new ProblemLog(logger)
  const sessions = new Set<PeerSession>()

  const session = (call: grpc.ServerDuplexStream<Buffer, Buffer>): void => {
    const report = (from: string, problem: string | null): void => {
      problems.maybeLog(`session from ${from}`, problem)
    }
    // An incarnation is one run of a node's process. Sessions from two incarnations of one node mean that the node has
    // restarted, or that a copy of it is running. Once a new session is admitted, those of the other incarnation end.
    const findDuplicate = (who: PeerIncarnation): IncarnationId | null => {
      for (const open of sessions) {
        const duplicate = open.findDuplicate(who)
        if (duplicate !== null) return duplicate
      }
      return null
    }
    const onEstablished = (established: PeerIncarnation): void => {
      for (const open of [...sessions]) open.closeIfSuperseded(established)
    }
    const onClosed = (closed: PeerSession): void => {
      sessions.delete(closed)
    }
    sessions.add(new PeerSession({ call, handler, report, findDuplicate, onEstablished, onClosed }))
  }

  const listener = await listen({
    ...options,
    tls: options.tls && { ...options.tls, isForNodes: true },
    addServices(server) {
      server.addService(peerMethods, {
        session,
        join: unary(Peer.join, (request) => handler.join(request)),
        prepare: unary(Peer.prepare, (request) => handler.prepare(request)),
        accept: unary(Peer.accept, (request) => handler.accept(request)),
        bootstrap: unary(Peer.bootstrap, (config) => handler.bootstrap(config).then(() => ({}))),
        identify: unary(Peer.identify, async () => handler.identify()),
      })
    },
  })
  const ticker = setInterval(() => {
    for (const open of sessions) open.tick(SILENT_TICKS_MAX)
  }, TICK_MS)
  ticker.unref()

  return {
    port: listener.port,
    get connections() {
      return listener.connections
    },
    async close(graceMs) {
      clearInterval(ticker)
      for (const open of [...sessions]) open.stop()
      await listener.close(graceMs)
    },
  }
}

/** Wraps `run` in a grpc-js handler that decodes its request and encodes its response or error. */
function unary<Request, Response>(
  method: MethodCodecs<Request, Response>,
  run: (request: Request) => Promise<Response>,
): grpc.handleUnaryCall<Buffer, Buffer> {
  const serve = async (bytes: Buffer) => encodeMessage(method.response, await run(decodeMessage(method.request, bytes)))
  return (call, callback) => {
    serve(call.request).then(
      (bytes) => callback(null, bytes),
      (error: unknown) => callback(statusOf(holdfastErrorOf(error))),
    )
  }
}
