import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { WorkflowContext } from '../../../../src/app/index.js'
import type { JournalOutcome, JournalTurn } from '../../../../src/app/model/workflow/api/types.js'
import { rejectionOf } from '../../../../src/app/model/workflow/errors/step-failed-error.js'
import { journalTurnOf } from '../../../../src/app/model/workflow/jobs/turns.js'
import { Execution, type FunctionCall } from '../../../../src/app/runtime/worker/functions/execution.js'
import { replay } from '../../../../src/app/runtime/worker/functions/replay.js'
import { silentLogger } from '../../../../src/common/base/ports.js'

const COMBINATORS = ['sequence', 'all', 'race', 'any', 'allSettled'] as const

type Program =
  | { readonly type: 'step'; readonly fails: boolean }
  | { readonly type: 'delay'; readonly microtasks: number; readonly part: Program }
  | { readonly type: 'catch' | 'branch'; readonly first: Program; readonly second: Program }
  | { readonly type: (typeof COMBINATORS)[number]; readonly parts: readonly Program[] }

const { program } = fc.letrec<{ program: Program }>((tie) => ({
  program: fc.oneof(
    { maxDepth: 4 },
    fc.record({ type: fc.constant('step'), fails: fc.nat(4).map((value) => value === 0) }),
    fc.record({ type: fc.constant('delay'), microtasks: fc.nat(40), part: tie('program') }),
    fc.record({ type: fc.constantFrom('catch', 'branch'), first: tie('program'), second: tie('program') }),
    {
      weight: 4,
      arbitrary: fc.record({
        type: fc.constantFrom(...COMBINATORS),
        parts: fc.array(tie('program'), { minLength: 1, maxLength: 4 }),
      }),
    },
  ),
}))

/** The part of `ctx` that the programs use. */
interface Steps {
  readonly nowMs: number
  step(name: string, body: () => void): Promise<unknown>
}

/** Interprets a program. Its branches share a trace, on which the names of later steps and the result depend. */
async function interpret(root: Program, ctx: Steps): Promise<unknown> {
  const trace: unknown[] = []
  const run = async (node: Program, path: string): Promise<unknown> => {
    if (node.type === 'step') {
      const result = (await ctx.step(`${node.fails ? 'bad' : 'good'} ${path} ${trace.length}`, () => {})) as number[]
      // This changes the result, which must not reach the journal.
      result.push(ctx.nowMs)
      return trace.push([path, ...result])
    }
    if (node.type === 'delay') {
      for (let count = 0; count < node.microtasks; count++) await Promise.resolve()
      return run(node.part, `${path}d`)
    }
    if ('first' in node) {
      if (node.type === 'catch') return run(node.first, `${path}t`).catch(() => run(node.second, `${path}c`))
      return trace.length % 2 === 0 ? run(node.first, `${path}e`) : run(node.second, `${path}o`)
    }
    if (node.type === 'sequence') {
      for (const [index, part] of node.parts.entries()) await run(part, path + index)
      return trace.length
    }
    const promises = node.parts.map((part, index) => run(part, path + index))
    if (node.type === 'allSettled') return (await Promise.allSettled(promises)).map(({ status }) => status)
    return (Promise[node.type] as (all: Promise<unknown>[]) => Promise<unknown>)(promises)
  }
  const result = await run(root, '').catch((error) => error.step ?? error.name)
  return JSON.stringify([result, trace])
}

function callOf(root: Program): FunctionCall {
  const handler = (ctx: unknown) => interpret(root, ctx as WorkflowContext)
  return { handler, workflow: 'w', runId: 'r', input: null, failsOnUncaught: false, logger: silentLogger }
}

function outcomeOf(step: string, index: number): JournalOutcome {
  if (step.startsWith('good')) return { step, value: [index], bytes: 1 }
  return { step, bytes: 0, error: { step, name: 'Error', message: 'bad', mayHaveBeenApplied: false } }
}

const pause = () => Promise.resolve()

/** Runs a program to its end. The choices say which open step ends next, and when the execution is lost. */
async function runDurably(root: Program, choices: Iterator<number>) {
  const turns: JournalTurn[] = []
  const open: string[] = []
  let execution = new Execution(callOf(root))
  while (execution.ending === null) {
    if (choices.next().value % 3 === 0) execution = await replay(callOf(root), turns, pause)
    const [step] = turns.length === 0 ? [] : open.splice(choices.next().value % open.length, 1)
    const outcome = step === undefined ? undefined : outcomeOf(step, turns.length)
    const actions = await execution.takeTurn(turns.length, outcome)
    expect(execution.fault).toBeNull()
    turns.push({ ...journalTurnOf(turns.length, actions), ...(outcome && { outcome }) })
    open.push(...actions.steps.map(({ name }) => name))
  }
  return { turns, result: execution.ending.value }
}

/** The oracle: calls the program once on plain promises, and settles them in the order of the journal. */
async function runPlainly(root: Program, turns: readonly JournalTurn[]) {
  const open = new Map<string, { resolve(value: unknown): void; reject(error: unknown): void }>()
  const asked: string[][] = []
  const ctx = {
    nowMs: 0,
    step(name: string) {
      asked.at(-1)!.push(name)
      return new Promise((resolve, reject) => open.set(name, { resolve, reject }))
    },
  }
  let result: Promise<unknown> | undefined
  for (const [index, { outcome }] of turns.entries()) {
    asked.push([])
    ctx.nowMs = index
    const { step, value, error } = outcomeOf(outcome?.step ?? '', index)
    if (outcome === undefined) result = interpret(root, ctx)
    else if (error === undefined) open.get(step)!.resolve(value)
    else open.get(step)!.reject(rejectionOf(error))
    await new Promise(setImmediate)
  }
  return { asked, result: await result }
}

describe('an execution', () => {
  const choices = fc.iterator(fc.nat(1_000), { minLength: Number.POSITIVE_INFINITY })

  it('agrees with one call on plain promises, however often it is replayed and in whatever order its steps end', () =>
    fc.assert(
      fc.property(program, choices, async (root, stream) => {
        const { turns, result } = await runDurably(root, stream)
        const asked = turns.map(({ steps }) => steps.map(({ name }) => name))
        expect({ asked, result }).toEqual(await runPlainly(root, turns))
      }),
    ))

  it('diverges from any journal in which one step has another name', () =>
    fc.assert(
      fc.property(program, choices, async (root, stream) => {
        const { turns } = await runDurably(root, stream)
        const steps = turns.flatMap((turn) => turn.steps)
        Object.assign(steps[stream.next().value! % steps.length]!, { name: 'renamed' })
        const { fault } = await replay(callOf(root), turns, pause)
        expect(fault).toMatchObject({ type: 'diverged', error: { message: expect.stringContaining('renamed') } })
      }),
    ))

  it('allows 10,000 steps in a round, and says after 5,000 that it should continue as new', async () => {
    let steps = 0
    let advisedAfter: number | undefined
    const handler = async (ctx: unknown) => {
      for (; ; steps++) {
        if ((ctx as WorkflowContext).shouldContinueAsNew) advisedAfter ??= steps
        await (ctx as WorkflowContext).sleep('nap', 1)
      }
    }
    const execution = new Execution({ ...callOf({ type: 'step', fails: false }), handler })
    for (let turn = await execution.takeTurn(0); execution.fault === null;)
      turn = await execution.takeTurn(0, { step: turn.steps[0]!.name, bytes: 0 })
    expect([steps, advisedAfter]).toEqual([10_000, 5_000])
    expect(execution.fault.error).toMatchObject({
      message: expect.stringMatching(/limit of 10000 steps.*continueAsNew/),
    })
  })
})
