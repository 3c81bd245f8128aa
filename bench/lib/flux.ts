// The four benchmark graphs of Flux. What is random there follows from the input here, so results can be checked.
import { setTimeout as sleep } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { type Ref, type TaskContext, task, workflow } from '../../src/app/index.js'

type Operation = (...values: number[]) => number
type Shape = <T>(call: (name: string, ...inputs: (T | number)[]) => T, input: number) => unknown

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

const twoStrands =
  (end: 'fork' | 'chain'): Shape =>
  (call, input) =>
    [0, 2].map((salt) => {
      const pair = [call('draw', input, salt), call('draw', input, salt + 1)]
      const divisor = call('previous', call('distance', ...pair))
      const rest = call('remainder', call('next', call('sum', ...pair)), divisor)
      if (end === 'fork') return call('sum', call('double', rest), call('halve', rest))
      return call('halve', call('double', call('halve', call('product', rest, divisor))))
    })

const payment: Shape = (call, amount) => {
  const route = call('route', amount)
  for (const name of ['hdfc', 'sbi', 'sbi', 'hdfc', 'sbi', 'hdfc']) {
    const code = call(`${name}-check-code`, call(`${name}-authorize`, route, amount))
    for (const end of ['paid', 'failed']) call(`${name}-${end}`, code)
  }
}

const graphs = {
  WorkFlowA: { shape: twoStrands('fork'), operations: arithmetic },
  WorkFlowAExtended: { shape: twoStrands('chain'), operations: arithmetic },
  WorkflowLatentSimulation: { shape: twoStrands('fork'), operations: arithmetic },
  PaymentGatewayWF: { shape: payment, operations: banking },
}

export type Benchmark = keyof typeof graphs
export const benchmarks = Object.keys(graphs) as Benchmark[]

/** Called by each try of a task, with the time that it is to take. */
export type Work = (context: TaskContext, ms: number) => Promise<void> | undefined

/** The workflow and its tasks. In the latent one, the first try of one task in `slowOneIn` overruns its time. */
export function defineBenchmark(name: Benchmark, work: Work, { slowOneIn = 1_667, groups: shards = 16 } = {}): object[] {
  const { shape, operations } = graphs[name]
  const isLatent = name === 'WorkflowLatentSimulation'
  const define = (of: string) =>
    task(`${name}.${of}`, { maxAttempts: 4, timeout: isLatent ? '1s' : '1000s' }, async (context, ...values: number[]) => {
      const isSlow = isLatent && context.attempt === 1 && crc32(`${context.runId}/${of}/${values}`) % slowOneIn === 0
      await work(context, isSlow ? 1_100 : 0)
      return operations[of]!(...values)
    })
  const tasks = new Map(Object.keys(operations).map((of) => [of, define(of)]))
  const flow = workflow(name, { shards }, (w, input: number) => {
    shape<Ref<number>>((of, ...inputs) => w.run(tasks.get(of)!, ...inputs), input)
  })
  return [flow, ...tasks.values()]
}

/** The results of all tasks of a run, in the order of its graph. */
export function expectedValues(name: Benchmark, input: number): number[] {
  const { shape, operations } = graphs[name]
  const values: number[] = []
  shape<number>((of, ...inputs) => values[values.push(operations[of]!(...inputs)) - 1]!, input)
  return values
}

/** For real hosts, with Flux's rate of time-outs. */
export const runs = benchmarks.flatMap((name) => defineBenchmark(name, (_, ms) => (ms > 0 ? sleep(ms) : undefined)))
