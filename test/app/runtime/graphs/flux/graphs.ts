// The graphs of the examples and end-to-end tests of Flux (github.com/flipkart-incubator/flux), as tables.
import { graph, type Ref, SkipBranch, type TaskOptions, task } from '../../../../../src/app/index.js'
import type { Define } from './harness.js'

/**
 * Describes one task. `inputs` is a space-separated list of: `input` (the run's), `task`, `?task` (optional), `!signal`
 * and `@restartInput`.
 */
type Row = readonly [
  inputs: string,
  result?: ((...values: unknown[]) => unknown) | undefined,
  options?: TaskOptions & { readonly takesMs?: (...values: unknown[]) => number },
]

/**
 * Defines a workflow named 'flow' from a table of tasks. By default a task gets one attempt of a second, and returns
 * its own call as text.
 */
function fromRows(rows: Record<string, Row>): Define {
  return (work) => {
    const steps = Object.entries(rows).map(([name, [inputs, result, { takesMs, ...options } = {}]]) => ({
      words: inputs.split(' ').filter(Boolean),
      step: task(name, { maxAttempts: 1, timeout: '1s', ...options }, async (context, ...values: unknown[]) => {
        await work(context, takesMs?.(...values) ?? 0)
        // In Flux, a task that overruns its timeout is interrupted.
        if (context.signal.reason?.code === 'DEADLINE_EXCEEDED') throw context.signal.reason
        return result === undefined ? `${name}(${values.map((value) => value ?? '-')})` : result(...values)
      }),
    }))
    const flow = graph('flow', { shards: 2 }, (w, input: unknown) => {
      const refs: Record<string, Ref<unknown>> = {}
      const resolve = (word: string) => {
        if (word === 'input') return input
        if (word[0] === '?') return w.optional(refs[word.slice(1)]!)
        refs[word] ??= word[0] === '@' ? w.restartInput(word.slice(1)) : w.waitForSignal(word.slice(1))
        return refs[word]
      }
      for (const { step, words } of steps) refs[step.name] = w.run(step, ...words.map(resolve))
    })
    return [flow, ...steps.map(({ step }) => step)]
  }
}

const nothing = () => undefined
const skip = () => {
  throw new SkipBranch()
}
const overrunsWith = (bad: unknown, timeout: '400ms' | '500ms' = '400ms') => ({
  timeout,
  takesMs: (...values: unknown[]) => (values.includes(bad) ? 1_000 : 0),
})

export const simple = fromRows({
  text: ['input', undefined, { version: 2, maxAttempts: 3, timeout: '2s' }],
  number: ['', () => 2, { maxAttempts: 3, timeout: '3s' }],
  both: ['text number', undefined, { version: 3 }],
})

export const cancelPath = fromRows({
  task1: [''],
  task2: ['task1', skip],
  task3: ['task1'],
  task4: ['?task2 ?task3'],
  task5: ['task2'],
  task6: ['task5'],
  task7: ['task5'],
  task8: ['task5'],
  task9: ['?task6 ?task7 ?task8'],
  task10: ['?task4 ?task9'],
})

const replayRows: Record<string, Row> = {
  t1: ['input', () => 1],
  t2: ['t1', () => 2],
  t5: ['@RE1 t1', (replayed) => replayed ?? 5],
  t3: ['t2 t5', () => 3],
  t4: ['t3', () => 4],
  t6: ['t5', () => 6],
  t7: ['t4 t6', nothing],
  t8: ['t1', () => 8],
  t9: ['@RE2 t5 t8', (replayed) => replayed ?? 9],
  t10: ['t9', nothing],
}

export const replayTrigger = fromRows(replayRows)

export const slowReplay = fromRows({
  ...replayRows,
  t5: ['@RE1 t1', (replayed) => replayed ?? 10],
  t3: ['t2 t5', (a, b) => Number(a) + Number(b), { timeout: '5s', takesMs: () => 4_500 }],
  t6: ['t5', (value) => value],
  t7: ['t4 t6', nothing, overrunsWith(10)],
  t9: ['@RE2 t5 t8', (replayed) => replayed ?? 18],
  t10: ['t9', nothing, overrunsWith(18, '500ms')],
})

export const replay = fromRows({
  task1: ['input'],
  task2: ['@RE1 task1'],
  task3: ['task2'],
  task4: ['task2 task3'],
  task5: ['task4'],
  task6: ['@RE2 task1'],
  task7: ['task4 task6'],
})

export const sharedReplay = fromRows({ task1: ['input'], task2: ['@RE1 task1'], task3: ['@RE1 task2'] })
export const doubleReplay = fromRows({ task1: ['input'], task2: ['@RE1 @RE2 task1'] })

export const eventUpdate = fromRows({
  task1: ['', () => 'bad'],
  task2: ['task1', undefined, overrunsWith('bad')],
  task3: ['task2'],
  task4: ['task1', undefined, overrunsWith('bad')],
  task5: ['task4'],
  task6: ['task3 task5'],
})

export const seller = fromRows({
  fetch: ['input'],
  askSupport: ['fetch'],
  receive: ['!verdict', (isGood) => isGood],
  confirm: ['receive', (isGood) => (isGood ? 'welcome' : 'no mail'), { maxAttempts: 3 }],
})

export const user = fromRows({
  fetch: ['input'],
  verify: ['fetch', (data) => data === 'fetch(ann)'],
  decide: ['verify', (isGood) => (isGood ? 'welcome' : 'to support'), { maxAttempts: 3 }],
})

export const marketing: Define = (work) => {
  const send = task('send', async (context, address: string) => {
    await work(context, 0)
    return `sent to ${address}`
  })
  const flow = graph('flow', { shards: 2 }, (w, addresses: string[]) => {
    for (const address of addresses) w.run(send, address)
  })
  return [flow, send]
}
