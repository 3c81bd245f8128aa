import type grpc from '@grpc/grpc-js'
import type { Logger } from '../../../common/base/ports.js'
import { principalOf } from '../../../common/grpc/auth-interceptor.js'
import { requiredVerbs } from '../../../common/grpc/declared-permissions.js'
import { adminMethods, authMethods, keyValueMethods } from '../../../common/grpc/methods.js'
import { holdfastErrorOf, statusOf } from '../../../common/grpc/statuses.js'
import * as proto from '../../../common/protocol/generated/holdfast.js'
import { decodeMessage, encodeMessage } from '../../../common/protocol/wire/frames.js'
import type { MethodCodecs } from '../../../common/protocol/wire/runtime.js'
import { type AuthHandler, audited, type CallContext, type Handlers, type UnaryHandler } from './handlers.js'
import { checkResultSize, remainingMs, UnaryLoad } from './load.js'
import { requestChecks } from './request-checks.js'
import { WatchStreams } from './watch-streams.js'

type GrpcHandler = grpc.handleUnaryCall<Buffer, Buffer>
type Run = (request: unknown, context: CallContext) => Promise<unknown>

/**
 * Connects the KeyValue, Admin and Auth services to their handlers. For each call it applies the load limits, decodes
 * and checks the request, runs the handler, and encodes the response. Every failure reaches the caller with its error
 * code.
 */
export class UnaryDispatcher {
  readonly #logger: Logger
  readonly #load = new UnaryLoad()
  readonly #streams: WatchStreams

  constructor(logger: Logger) {
    this.#logger = logger
    this.#streams = new WatchStreams(logger)
  }

  /** The number of open calls, and the bytes that they hold. */
  get load(): { readonly calls: number; readonly bytes: number } {
    return this.#load
  }

  addTo(
    server: grpc.Server,
    { unary, auth }: { unary: UnaryHandler; auth: AuthHandler },
    initCluster: (request: proto.InitRequest) => Promise<proto.InitResponse>,
  ): void {
    const { watch: _watch, ...keyValue } = proto.KeyValue
    const watch: grpc.handleServerStreamingCall<Buffer, Buffer> = (call) => void this.#streams.serve(call, unary)
    server.addService(keyValueMethods, { ...this.#bind(keyValue, unary), watch })

    const { init, ...admin } = proto.Admin
    const auditedInit = (request: proto.InitRequest, { principal }: CallContext) =>
      audited(initCluster(request), (outcome) => principal.logChange('init', outcome))
    server.addService(adminMethods, { ...this.#bind(admin, unary), ...this.#bind({ init }, { init: auditedInit }) })

    server.addService(authMethods, this.#bind(proto.Auth, auth))
  }

  /** Ends all Watch calls, which never end by themselves. */
  stop(): void {
    this.#streams.stop()
  }

  /**
   * Returns a grpc-js handler for each method of `service`. The casts are safe, because the type of `handlers` requires
   * a matching function for every method.
   */
  #bind<Service extends object>(service: Service, handlers: NoInfer<Handlers<Service>>): Record<string, GrpcHandler> {
    const bound: Record<string, GrpcHandler> = {}
    for (const [name, method] of Object.entries(service)) {
      const check = (requestChecks as Record<string, (request: never) => void>)[name]
      bound[name] = this.#grpcHandler(method, (request, context) => {
        check?.(request as never)
        return (handlers as Record<string, Run>)[name]!(request, context)
      })
    }
    return bound
  }

  #grpcHandler(method: MethodCodecs<unknown, unknown>, run: Run): GrpcHandler {
    const serve = async (call: grpc.ServerUnaryCall<Buffer, Buffer>, hold: CallContext['hold']): Promise<Buffer> => {
      // The auth interceptor ran when the call's headers arrived. The caller can send the message much later, after its
      // permission was revoked, so authorize again.
      await principalOf(call).identity.renew?.()
      principalOf(call).requireAny(requiredVerbs(call.getPath()))
      const result = await run(decodeMessage(method.request, call.request), contextOf(call, hold))
      const bytes = encodeMessage(method.response, result)
      checkResultSize(bytes.length)
      return bytes
    }
    return (call, callback) => {
      this.#load
        .run(call, (hold) => serve(call, hold))
        .then(
          (bytes) => callback(null, bytes),
          (error: unknown) => {
            const failure = holdfastErrorOf(error)
            if (failure.code === 'INTERNAL') {
              this.#logger.log('error', `${call.getPath()} failed: ${failure.message}`, { error })
            }
            callback(statusOf(failure))
          },
        )
    }
  }
}

function contextOf(call: grpc.ServerUnaryCall<Buffer, Buffer>, hold: CallContext['hold']): CallContext {
  const abort = new AbortController()
  if (call.cancelled) abort.abort()
  else call.on('cancelled', () => abort.abort())
  return { timeout: remainingMs(call), signal: abort.signal, hold, principal: principalOf(call) }
}
