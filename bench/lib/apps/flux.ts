// The four benchmark workflows of Flux, Flipkart's workflow engine. Where Flux uses random numbers, these derive them
// from the input, so that results can be checked.
import { setTimeout as sleep } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { graph, type Ref, type TaskContext, task } from '../../../src/app/index.js'

type Operation = (...values: number[]) => number
/** Describes a graph through `call`, so that the same code can build the workflow and compute its expected results. */
type GraphBuilder = <T>(call: (name: string, ...inputs: (T | number)[]) => T, input: number) => unknown

const arithmetic: Record<string, Operation> = {
  draw: (input, salt) => crc32(`${input}/${salt}`) % 10_000,
  sum: (a, b) => a + b,
  distance: (a, b) => Math.abs(a - b),
  next: (a) => a + 1,
  previous: (a) => a - 1,
  remainder: (a, b) => a % (b || 1),
  product: (a, b) => Math.abs(a * b),
  double: (a) => a * 2,
  halve: (a) => a >> 1,
}

const bank = (name: string): Record<string, Operation> => ({
  [`${name}-authorize`]: (route, amount) => route + amount,
  [`${name}-check-code`]: (token) => crc32(`${name}/${token}`),
  [`${name}-paid`]: (code) => code % 1_000,
  [`${name}-failed`]: () => 0,
})
const banking: Record<string, Operation> = { route: (amount) => amount % 2, ...bank('hdfc'), ...bank('sbi') }

const twoBranches =
  (end: 'fork' | 'chain'): GraphBuilder =>
  (call, input) =>
    [0, 2].map((salt) => {
      const pair = [call('draw', input, salt), call('draw', input, salt + 1)]
      const divisor = call('previous', call('distance', ...pair))
      const remainder = call('remainder', call('next', call('sum', ...pair)), divisor)
      if (end === 'fork') return call('sum', call('double', remainder), call('halve', remainder))
      return call('halve', call('double', call('halve', call('product', remainder, divisor))))
    })

const payment: GraphBuilder = (call, amount) => {
  const route = call('route', amount)
  for (const name of ['hdfc', 'sbi', 'sbi', 'hdfc', 'sbi', 'hdfc']) {
    const code = call(`${name}-check-code`, call(`${name}-authorize`, route, amount))
    for (const end of ['paid', 'failed']) call(`${name}-${end}`, code)
  }
}

const graphs = {
  WorkFlowA: { shape: twoBranches('fork'), operations: arithmetic },
  WorkFlowAExtended: { shape: twoBranches('chain'), operations: arithmetic },
  WorkflowLatentSimulation: { shape: twoBranches('fork'), operations: arithmetic },
  PaymentGatewayWF: { shape: payment, operations: banking },
}

export type Benchmark = keyof typeof graphs
export const benchmarks = Object.keys(graphs) as Benchmark[]

/** Simulates the work of one task attempt, which should take `ms`. */
export type Work = (context: TaskContext, ms: number) => Promise<void> | undefined

/**
 * Returns a benchmark's workflow and tasks. In WorkflowLatentSimulation, one in `slowOneIn` tasks times out on its
 * first attempt.
 */
export function defineBenchmark(name: Benchmark, work: Work, { slowOneIn = 1_667, shards = 16 } = {}): object[] {
  const { shape, operations } = graphs[name]
  const isLatent = name === 'WorkflowLatentSimulation'
  const defineTask = (operation: string) =>
    task(
      `${name}.${operation}`,
      { maxAttempts: 4, timeout: isLatent ? '1s' : '1000s' },
      async (context, ...values: number[]) => {
        const isSlow =
          isLatent && context.attempt === 1 && crc32(`${context.runId}/${operation}/${values}`) % slowOneIn === 0
        await work(context, isSlow ? 1_100 : 0)
        if (isSlow) context.signal.throwIfAborted()
        return operations[operation]!(...values)
      },
    )
  const tasks = new Map(Object.keys(operations).map((operation) => [operation, defineTask(operation)]))
  const definition = graph(name, { shards }, (w, input: number) => {
    shape<Ref<number>>((operation, ...inputs) => w.run(tasks.get(operation)!, ...inputs), input)
  })
  return [definition, ...tasks.values()]
}

/** Computes the results of all tasks of a run, in the order of the graph's nodes. */
export function expectedValues(name: Benchmark, input: number): number[] {
  const { shape, operations } = graphs[name]
  const values: number[] = []
  shape<number>((operation, ...inputs) => {
    const result = operations[operation]!(...inputs)
    values.push(result)
    return result
  }, input)
  return values
}

/** The definitions that host-main.ts serves. They sleep in real time, and time out as often as in Flux. */
export const definitions = benchmarks.flatMap((name) =>
  defineBenchmark(name, (_, ms) => (ms > 0 ? sleep(ms) : undefined)),
)
