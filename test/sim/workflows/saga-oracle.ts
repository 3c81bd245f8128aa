import type { HistoryEvent, RunDescription } from '../../../src/app/index.js'
import { hash } from '../../../src/app/model/entity/rows.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

export const MAP_CONCURRENCY = 2
export const SIGNAL_TIMEOUT_MS = 200

/** A unit of money or stock that a step takes, and that its compensation returns. */
export interface Item {
  readonly key: string
  /** 'once' needs a retry by an operator. */
  readonly declines: 'never' | 'once' | 'always'
}

export interface SagaStep {
  readonly type: 'task' | 'command' | 'child' | 'map' | 'signal'
  /** Set for a signal. Nobody sends it, so it times out. */
  readonly onTimeout?: 'skip' | 'fail'
  /** The earlier steps that this one waits for. Tasks, commands and maps also receive their values. */
  readonly inputs: readonly number[]
  readonly items: readonly Item[]
  readonly isCaught: boolean
}

export const digest = (key: string, args: readonly unknown[]) => hash(JSON.stringify([key, args]))

/** Generates a saga. Unless `mayFail` is set, every failure is either caught or ends with a retry. */
export function randomSaga(random: SeededRandom, id: string, mayFail: boolean): SagaStep[] {
  return Array.from({ length: 2 + random.below(2) }, (_, at): SagaStep => {
    if (at > 0 && random.chance(0.15)) {
      const onTimeout = mayFail && random.chance(0.5) ? 'fail' : 'skip'
      return { type: 'signal', onTimeout, inputs: [at - 1], items: [], isCaught: false }
    }
    const type = random.pick(['task', 'task', 'command', 'child', 'map'] as const)
    const isCaught = type !== 'map' && random.chance(0.25)
    const decline = mayFail || isCaught ? 'always' : 'once'
    const items = Array.from({ length: type === 'map' ? 3 : 1 }, (_, item): Item => {
      return { key: `${id}/${at}.${item}`, declines: random.chance(isCaught ? 0.5 : 0.15) ? decline : 'never' }
    })
    const inputs = Array.from({ length: at }, (_, from) => from).filter(() => random.chance(0.5))
    return { type, inputs, items, isCaught }
  })
}

/** The reference model of a saga that nobody stops. `values` has null for a skipped step, and 'DECLINED' for a failed one. */
export function sagaOracle(saga: readonly SagaStep[]): { values: unknown[]; taken: string[]; fails: boolean } {
  const values: unknown[] = []
  const taken: string[] = []
  for (const { type, inputs, items, onTimeout } of saga) {
    const args = inputs.map((from) => values[from])
    if (args.includes(null) || args.includes('DECLINED')) values.push(null)
    else if (type === 'signal') values.push(onTimeout === 'fail' ? 'DECLINED' : null)
    else if (items.some(({ declines }) => declines === 'always')) values.push('DECLINED')
    else {
      const results = items.map(({ key }) => digest(key, type === 'child' ? [] : args))
      values.push(type === 'map' ? results : results[0])
      taken.push(...items.map(({ key }) => key))
    }
  }
  return { values, taken, fails: saga.some(({ isCaught }, at) => !isCaught && values[at] === 'DECLINED') }
}

/** Returns the nodes that stand for the steps of the saga, in the same order. */
export function stepNodes(steps: RunDescription['steps']): RunDescription['steps'] {
  return steps.filter((step) => !step.compensates && step.type !== 'catch' && step.task !== 'pack@1')
}

/** Checks that the timeout of each signal counts from the end of the preceding step. */
export function* earlyTimeouts({ steps: nodes }: RunDescription, history: readonly HistoryEvent[]): Generator<string> {
  const steps = stepNodes(nodes)
  for (const [at, { type, name }] of steps.entries()) {
    const timeout = history.find(({ step }) => type === 'signal' && step === name)
    if (timeout === undefined) continue
    const ready = history.find(({ changes }) => changes[steps[at - 1]!.name] === 'completed')
    if (ready === undefined || timeout.timestamp < ready.timestamp + SIGNAL_TIMEOUT_MS) yield `${name} timed out early`
  }
}

/** Checks the concurrency of maps, and that compensations start in reverse order and only when nothing else runs. */
export function* orderViolations({ steps }: RunDescription, history: readonly HistoryEvent[]): Generator<string> {
  /** The tasks and commands in progress, and the open children, each with the name of its step. */
  const inProgress = new Map<string, string>()
  /** The steps that have had a stuck child, or a late result. Their compensation may start, or start again, after others. */
  const heldBack = new Set<string>()
  let lastCompensated = steps.length
  for (const { type, step: node = '', child, changes } of history) {
    if (type === 'childStuck' || type === 'discarded') heldBack.add(node)
    if (type === 'childStarted' || type === 'sent') inProgress.set(child ?? node, node)
    else if (child || ['completed', 'failed', 'aborted'].includes(type)) inProgress.delete(child ?? node)
    if ([...inProgress.values()].filter((step) => step === node).length > MAP_CONCURRENCY)
      yield `${node} had too many open children`
    for (const { name, task, compensates } of steps.filter((each) => changes[each.name] === 'running')) {
      if (compensates !== undefined) {
        const index = steps.findIndex((each) => each.name === compensates)
        if (inProgress.size > 0) yield `${name} started while ${[...inProgress.values()]} was running`
        if (index > lastCompensated && !heldBack.has(compensates)) yield `${name} started out of order`
        if (!heldBack.has(compensates)) lastCompensated = index
      }
      if (task !== undefined) inProgress.set(name, name)
    }
  }
}
