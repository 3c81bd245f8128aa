/** Connects an app's tracing to OpenTelemetry, which is an optional dependency. */

import type { SpanContext } from '@opentelemetry/api'
import { HoldfastError } from '../../../common/base/errors.js'
import { type Logger, silentLogger } from '../../../common/base/ports.js'
import type { Tracer } from '../../runtime/base/tracing.js'

const TRACEPARENT = /^00-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})$/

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
function loadApi() {
  return import(/* webpackIgnore: true */ '@opentelemetry/api').catch((cause: unknown) => {
    throw new HoldfastError('INVALID_ARGUMENT', 'tracing needs a package: npm install @opentelemetry/api', { cause })
  })
}

function parse(traceparent = ''): SpanContext | null {
  const match = TRACEPARENT.exec(traceparent)
  return match && { traceId: match[1]!, spanId: match[2]!, traceFlags: Number.parseInt(match[3]!, 16), isRemote: true }
}
