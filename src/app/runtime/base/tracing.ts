/** The tracing port. A trace's context travels as a W3C `traceparent` string in calls, messages, runs and jobs. */

export type SpanAttributes = Readonly<Record<string, string | number>>

export interface Span {
  /** Undefined if no tracing SDK is registered. */
  readonly traceparent: string | undefined
  /** Runs `action` with this span as the active one. */
  run<T>(action: () => T): T
  /** Ends the span, as failed if there is an `error`. */
  end(attributes: SpanAttributes, error?: string): void
}

export interface SpanOptions {
  readonly kind: 'SERVER' | 'CONSUMER' | 'INTERNAL'
  /** Without a valid traceparent, the span starts a new trace. */
  readonly parent: string | undefined
  readonly attributes: SpanAttributes
}

export interface Tracer {
  activeTraceparent(): string | undefined
  startSpan(name: string, options: SpanOptions): Span
}

/**
 * Returns `carrier` with a `traceparent` field. Without a trace it returns `carrier` itself, which saves a copy, and
 * the bytes of an undefined field on the wire.
 */
export function withTraceparent<T extends object>(carrier: T, traceparent: string | undefined): T {
  return traceparent === undefined ? carrier : { ...carrier, traceparent }
}
