import { ConsoleSpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'

/** Prints every span. For Jaeger or Tempo, use a `BatchSpanProcessor` with the OTLP exporter instead. */
export function startTracing(): NodeTracerProvider {
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(new ConsoleSpanExporter())] })
  provider.register()
  return provider
}
