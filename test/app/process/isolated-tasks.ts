/** The tasks of isolated-tasks.slow.test.ts, in a module that subprocesses can import. */
import { once } from 'node:events'
import { context, type Span, trace } from '@opentelemetry/api'
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'
import { fn, graph, NonRetryableError, RetryAfter, type TaskContext, task } from '../../../src/app/index.js'

new NodeTracerProvider().register()
export const tracer = trace.getTracer('test')
export const inSpan = <T>(span: Span, action: () => T) => context.with(trace.setSpan(context.active(), span), action)

/** Blocks the event loop as a computation would, without using the CPU. */
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

const actions = {
  async useContext({ attempt, progress, lastProgress, db, app }: TaskContext) {
    for (const page of [1, 2]) progress(page)
    if (attempt === 1) throw new RetryAfter(1)
    await db.put('key', new Date(1))
    return {
      stored: await db.get('key'),
      hostPid: await app.invoke(hostPid),
      lastProgress,
      trace: trace.getActiveSpan()?.spanContext().traceId,
    }
  },
  stream({ write }: TaskContext) {
    for (const chunk of ['a', { b: 1 }]) write(chunk)
    write('x'.repeat(70_000))
  },
  decline: () => Promise.reject(new NonRetryableError('declined')),
  returnFunction: () => () => {},
  awaitSignal: ({ signal, log }: TaskContext) => once(signal, 'abort').then(() => log.warn('aborted', { block })),
  die({ attempt }: TaskContext) {
    if (attempt === 2) process.exit(3)
    const leak = Buffer.alloc(256 * 2 ** 20, 1)
    block(60_000)
    return leak.length
  },
}
export type Action = keyof typeof actions

export const hostPid = fn('hostPid', { shards: 1 }, () => process.pid)

export const probe = fn(
  'probe',
  { shards: 1, isolated: true, memoryMb: 256, maxAttempts: 2, backoff: { initial: 1 } },
  (ctx, action: Action): unknown => {
    console.log(process.pid)
    return actions[action](ctx)
  },
)

export const spin = fn('spin', { shards: 1, isolated: true, timeout: 3_000, heartbeatTimeout: 2_900 }, (ctx) => {
  ctx.log.info(`${process.pid}`)
  for (; ; block(5)) ctx.progress()
})

export const poison = task('poison', ({ db }) => db.put('poison', process.pid).then(() => block(600_000)))
export const poisoned = graph('poisoned', { shards: 1 }, (w) => w.run(poison))

export const double = fn('double', { shards: 1, isolated: true }, (_, text: string) => text + text)
