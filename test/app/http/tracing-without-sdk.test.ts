// This is a file of its own, because the other tests of tracing register an SDK for their whole process.
import { expect, it } from 'vitest'
import { openTracer } from '../../../src/app/process/monitoring/opentelemetry.js'

it('tracing warns once if no SDK is registered', async () => {
  const lines: string[] = []
  const tracer = await openTracer('shop', { log: (level, message) => lines.push(`${level}: ${message}`) })
  for (const name of ['first', 'second']) tracer.startSpan(name, { kind: 'SERVER', parent: undefined, attributes: {} })
  expect(lines).toEqual([expect.stringMatching(/^warn: .*register an OpenTelemetry SDK/)])
})
