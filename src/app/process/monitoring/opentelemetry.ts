/** Connects an app's tracing to OpenTelemetry, which is an optional dependency. */

import { createRequire } from 'node:module'
import type { SpanContext } from '@opentelemetry/api'
import { HoldfastError } from '../../../common/base/errors.js'
import { type Logger, silentLogger } from '../../../common/base/ports.js'
import type { Tracer } from '../../runtime/base/tracing.js'

const TRACEPARENT = /^00-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})$/

type Api = typeof import('@opentelemetry/api')

let requireFromApp: NodeJS.Require | undefined

/**
 * Prefers the copy of the API that the app's module at `url` would import. A copy ignores a provider that was registered
 * through an older one, and a runner's may be newer than a release's.
 */
export function useApiOf(url: string): void {
  requireFromApp = createRequire(url)
}

/**
 * Implements the tracing port with the program's global tracer provider.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the optional peer dependency is not installed.
 */
export async function openTracer(app: string, logger: Logger = silentLogger): Promise<Tracer> {
  const api = await loadApi()
  const { context, trace, ROOT_CONTEXT } = api
  const tracer = trace.getTracer('holdfast')
  const format = (span: SpanContext | undefined) =>
    span && trace.isSpanContextValid(span) ? `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}` : undefined
  let hasWarned = false
  return {
    activeTraceparent: () => format(trace.getSpanContext(context.active())),
    startSpan(name, { kind, parent, attributes }) {
      const remote = parse(parent)
      const options = { kind: api.SpanKind[kind], attributes: { 'holdfast.app': app, ...attributes } }
      // Never use the active context: requests are batched, so it may belong to an unrelated caller.
      const span = tracer.startSpan(name, options, remote ? trace.setSpanContext(ROOT_CONTEXT, remote) : ROOT_CONTEXT)
      const traceparent = format(span.spanContext())
      // Only the placeholder for a missing SDK makes spans without ids. A program may register its SDK until now.
      if (traceparent === undefined && !hasWarned) {
        hasWarned = true
        logger.log('warn', 'tracing is on, but records nothing; register an OpenTelemetry SDK in this process')
      }
      return {
        traceparent,
        run: (action) => context.with(trace.setSpan(context.active(), span), action),
        end(results, error) {
          if (error !== undefined) span.setStatus({ code: api.SpanStatusCode.ERROR, message: error })
          span.setAttributes(results).end()
        },
      }
    },
  }
}

/** Runs `action` with a span of another process as the active one. */
export async function runInTrace<T>(traceparent: string, action: () => Promise<T>): Promise<T> {
  const { context, trace, ROOT_CONTEXT } = await loadApi()
  const remote = parse(traceparent)
  return context.with(remote ? trace.setSpanContext(ROOT_CONTEXT, remote) : ROOT_CONTEXT, action)
}

/** The comment and the `catch` tell bundlers that the package may be missing. */
async function loadApi(): Promise<Api> {
  try {
    if (requireFromApp !== undefined) return requireFromApp('@opentelemetry/api')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw error
  }
  return import(/* webpackIgnore: true */ '@opentelemetry/api').catch((cause: unknown) => {
    throw new HoldfastError('INVALID_ARGUMENT', 'tracing needs a package: npm install @opentelemetry/api', { cause })
  })
}

function parse(traceparent = ''): SpanContext | null {
  const match = TRACEPARENT.exec(traceparent)
  return match && { traceId: match[1]!, spanId: match[2]!, traceFlags: Number.parseInt(match[3]!, 16), isRemote: true }
}
