import { ConsoleSpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { quote } from './cart.js'

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(new ConsoleSpanExporter())] }).register()

const db = await connect()
const app = await createApp(db, { name: 'carts', workflows: [quote], tracing: true })
await app.invoke(quote, { sku: 'pen', quantity: 2 })
await app.close()
await db.close()
