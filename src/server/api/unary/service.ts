import type grpc from '@grpc/grpc-js'
import { limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import { encode } from '../../../common/protocol/wire/frames.js'
import { verbsFor } from '../../../common/grpc/declared-rights.js'
import { principalOf } from '../../../common/grpc/gate.js'
import { authMethods, adminMethods, keyValueMethods } from '../../../common/grpc/methods.js'
import { holdfastErrorOf, statusOf } from '../../../common/grpc/statuses.js'
import { type AuthHandler, accessCalls } from '../../../common/grpc/unary/access.js'
import { adminCalls, keyValueCalls, type UnaryHandler } from '../../../common/grpc/unary/calls.js'
import { ChangeStreams } from '../../../common/grpc/unary/changes.js'
import { audited, type CallContext, type UnaryCall } from '../../../common/grpc/unary/common.js'
import type { CreatedCluster, InitRequest } from '../../../common/grpc/unary/init.js'
import { refuseLarge, UnaryLoad } from '../../../common/grpc/unary/load.js'

type Handle = grpc.handleUnaryCall<Buffer, Buffer>
type Run = (asked: unknown, context: CallContext) => Promise<unknown>

/**
 * Serves one kind of call: decodes and checks the request, calls the node, encodes the result. Every failure reaches
 * the caller as an error with its code.
 */
export class UnaryService {
  readonly #logger: Logger
  readonly #load = new UnaryLoad()
  readonly #streams: ChangeStreams

  constructor(logger: Logger) {
    this.#logger = logger
    this.#streams = new ChangeStreams(logger)
  }

  /** The number of open calls, and the bytes that they hold. */
  get load(): { readonly calls: number; readonly bytes: number } {
    return this.#load
  }

  addTo(
    server: grpc.Server,
    { unary: handler, access }: { unary: UnaryHandler; access: AuthHandler },
    init: (asked: InitRequest) => Promise<CreatedCluster>,
  ): void {
    const run = (name: string): Run => {
      if (name === 'init')
        return (asked, { principal }) =>
          audited(init(asked as InitRequest), (outcome) => principal.logChange('init', outcome))
      return (asked, context) => (handler[name as keyof UnaryHandler] as Run).call(handler, asked, context)
    }
    const changes: grpc.handleServerStreamingCall<Buffer, Buffer> = (call) => void this.#streams.serve(call, handler)
    server.addService(keyValueMethods, { ...this.#handles(keyValueCalls, run), changes })
    server.addService(adminMethods, this.#handles(adminCalls, run))
    server.addService(
      authMethods,
      this.#handles(accessCalls, (name) => access[name as keyof AuthHandler] as Run),
    )
  }

  /** Ends the calls that would never end by themselves. */
  stop(): void {
    this.#streams.stop()
  }

  #handles(calls: object, run: (name: string) => Run): Record<string, Handle> {
    const all = Object.entries(calls) as [string, UnaryCall<unknown, unknown>][]
    return Object.fromEntries(all.map(([name, call]) => [name, this.#handle(call, run(name))]))
  }

  #handle({ decode, check, write }: UnaryCall<unknown, unknown>, run: Run): Handle {
    const serve = async (call: grpc.ServerUnaryCall<Buffer, Buffer>, hold: CallContext['hold']): Promise<Buffer> => {
      // Again, as the caller may have held its message back since the gate.
      await principalOf(call).identity.renew?.()
      principalOf(call).requireAny(verbsFor(call.getPath()))
      const asked = decode(call.request)
      check?.(asked)
      const result = await run(asked, contextOf(call, hold))
      const bytes = encode((writer) => write(writer, result))
      refuseLarge(bytes.length)
      return bytes
    }
    return (call, answer) => {
      this.#load
        .run(call, (hold) => serve(call, hold))
        .then(
          (bytes) => answer(null, bytes),
          (error: unknown) => {
            const named = holdfastErrorOf(error)
            if (named.code === 'INTERNAL') {
              this.#logger.log('error', `${call.getPath()} failed: ${named.message}`, { error })
            }
            answer(statusOf(named))
          },
        )
    }
  }
}

function contextOf(call: grpc.ServerUnaryCall<Buffer, Buffer>, hold: CallContext['hold']): CallContext {
  const abort = new AbortController()
  if (call.cancelled) abort.abort()
  else call.on('cancelled', () => abort.abort())
  const deadline = call.getDeadline()
  const left = Number(deadline) - Date.now()
  const timeout = Number.isFinite(left)
    ? Math.min(Math.max(left, 0), limits.timeoutMsMax)
    : limits.defaultTimeoutMs
  return { timeout, signal: abort.signal, hold, principal: principalOf(call) }
}
