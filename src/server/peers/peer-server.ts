import type grpc from '@grpc/grpc-js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Logger } from '../../common/base/ports.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import { listen } from '../../common/grpc/listener.js'
import { type Method, peerMethods } from '../../common/grpc/methods.js'
import { type PeerBoot, PeerSession } from './peer-session.js'
import type { PeerHandler } from './peer-types.js'
import { ProblemLog } from './problem-log.js'
import { holdfastErrorOf, statusOf } from '../../common/grpc/statuses.js'
import { decodeAccept, decodePromise, encodeAcceptorState } from './wire/founding.js'
import { decodeBirth, decodeJoin, encodeIdentification, encodeJoinAnswer } from './wire/peer-calls.js'

/** A session ends if the other node sends nothing for 10 ticks of one second. */
const WATCH_EVERY_MS = 1_000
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
}): Promise<PeerServer> {
  const { handler, logger } = options
  const problems = new ProblemLog(logger)
  const sessions = new Set<PeerSession>()

  const session = (call: grpc.ServerDuplexStream<Buffer, Buffer>): void => {
    const report = (from: string, problem: string | null): void => {
      problems.maybeLog(`session from ${from}`, problem)
    }
    const rivalOf = (who: PeerBoot): IncarnationId | null => {
      for (const open of sessions) {
        const rival = open.rivalOf(who)
        if (rival !== null) return rival
      }
      return null
    }
    const onBegun = (begun: PeerBoot): void => {
      for (const open of [...sessions]) open.maybeYield(begun)
    }
    const onClosed = (closed: PeerSession): void => {
      sessions.delete(closed)
    }
    sessions.add(new PeerSession({ call, handler, report, rivalOf, onBegun, onClosed }))
  }

  const listener = await listen({
    ...options,
    tls: options.tls && { ...options.tls, isForNodes: true },
    addServices(server) {
      const services: Record<keyof typeof peerMethods, Method> = peerMethods
      server.addService(services, {
        session,
        join: unary(async (bytes) => encodeJoinAnswer(await handler.join(decodeJoin(bytes)))),
        promise: unary(async (bytes) => encodeAcceptorState(await handler.promise(decodePromise(bytes)))),
        accept: unary(async (bytes) => encodeAcceptorState(await handler.accept(decodeAccept(bytes)))),
        birth: unary(async (bytes) => {
          await handler.birth(decodeBirth(bytes))
          return Buffer.alloc(0)
        }),
        identify: unary(async () => encodeIdentification(handler.identify())),
      })
    },
  })
  const watch = setInterval(() => {
    for (const open of sessions) open.watch(SILENT_TICKS_MAX)
  }, WATCH_EVERY_MS)
  watch.unref()

  return {
    port: listener.port,
    get connections() {
      return listener.connections
    },
    async close(graceMs) {
      clearInterval(watch)
      for (const open of [...sessions]) open.stop()
      await listener.close(graceMs)
    },
  }
}

function unary(serve: (bytes: Buffer) => Promise<Buffer>): grpc.handleUnaryCall<Buffer, Buffer> {
  return (call, answer) => {
    serve(call.request).then(
      (bytes) => answer(null, bytes),
      (error: unknown) => answer(statusOf(holdfastErrorOf(error))),
    )
  }
}
