import { describe, expect, it } from 'vitest'
import type { WorkflowContext } from '../../../../../src/app/index.js'
import type { JournalTurn } from '../../../../../src/app/model/workflow/api/types.js'
import { journalTurnOf } from '../../../../../src/app/model/workflow/jobs/turns.js'
import { replay } from '../../../../../src/app/runtime/worker/functions/replay.js'
import { silentLogger } from '../../../../../src/common/base/ports.js'

type Program = (ctx: WorkflowContext) => Promise<unknown>

const ITEMS = [1, 2, 3, 4]
const work = (ctx: WorkflowContext, name: string) => ctx.step(name, () => {})

/**
 * Runs a program with every patch false for some turns, as older code would, and then with real patches. Each turn
 * follows a replay, and the oldest open step ends first. Returns the steps that it has asked for.
 */
async function deployAfter(oldTurns: number, program: Program) {
  const turns: JournalTurn[] = []
  const open: string[] = []
  const warnings: string[] = []
  const old: Program = (ctx) => program(Object.create(ctx, { patched: { value: () => false } }))
  while (turns.at(-1)?.ending === undefined) {
    const handler = (turns.length < oldTurns ? old : program) as (ctx: unknown) => unknown
    const call = { handler, workflow: 'w', runId: 'r', input: null, failsOnUncaught: false, logger: silentLogger }
    const execution = await replay(call, turns, async () => {})
    const outcome = turns.length === 0 ? undefined : { step: open.shift()!, bytes: 0 }
    const actions = await execution.takeTurn(0, outcome)
    expect(execution.fault).toBeNull()
    turns.push({ ...journalTurnOf(0, actions), ...(outcome && { outcome }) })
    open.push(...actions.steps.filter(({ spec }) => spec.type !== 'signal').map(({ name }) => name))
    warnings.push(...(actions.warnings ?? []))
  }
  return { steps: turns.flatMap(({ steps }) => steps.map(({ name }) => name)), turnCount: turns.length, warnings }
}

async function billMonth(ctx: WorkflowContext, month: number) {
  if (ctx.patched('early')) await work(ctx, `new ${month}`)
  await ctx.sleep('month', '30d')
  if (!ctx.patched('early')) await work(ctx, `old ${month}`)
}

async function billAll(ctx: WorkflowContext) {
  for (const month of ITEMS) await billMonth(ctx, month)
}

/** In each, a step has moved. `new N` or `old N` must run for each item, but never both. */
const LOOPS: [string, Program][] = [
  [
    'a loop',
    async (ctx) => {
      for (const month of ITEMS) {
        if (ctx.patched('early')) await work(ctx, `new ${month}`)
        await ctx.sleep('month', '30d')
        if (!ctx.patched('early')) await work(ctx, `old ${month}`)
      }
    },
  ],
  [
    'a loop whose last place shares a turn with its first',
    async (ctx) => {
      for (const month of ITEMS) {
        if (!ctx.patched('late')) await work(ctx, `old ${month}`)
        await ctx.sleep('month', '30d')
        if (ctx.patched('late')) await work(ctx, `new ${month}`)
      }
    },
  ],
  [
    'a loop that asks through a wrapper',
    async (ctx) => {
      const isEarly = () => ctx.patched('early')
      for (const month of ITEMS) {
        if (isEarly()) await work(ctx, `new ${month}`)
        await ctx.sleep('month', '30d')
        if (!isEarly()) await work(ctx, `old ${month}`)
      }
    },
  ],
  [
    'a loop whose first iteration skips the first place',
    async (ctx) => {
      for (const month of [0, ...ITEMS]) {
        if (month > 0 && ctx.patched('early')) await work(ctx, `new ${month}`)
        if (month > 0) await ctx.sleep('month', '30d')
        if (!ctx.patched('early') && month > 0) await work(ctx, `old ${month}`)
      }
    },
  ],
  ['a helper', billAll],
  [
    'a loop that races with a signal',
    (ctx) =>
      ctx.race(
        () => billAll(ctx),
        () => ctx.waitForSignal('cancel'),
      ),
  ],
  [
    'a loop beside another',
    async (ctx) => {
      const remind = async () => {
        for (let week = 0; week < 12; week++) await ctx.sleep('week', '7d')
      }
      await Promise.all([billAll(ctx), remind()])
    },
  ],
]

const OVERLAPPING: [string, Program][] = [
  [
    'two loops',
    async (ctx) => {
      for (const item of ITEMS) {
        await work(ctx, 'pick')
        if (ctx.patched('early')) await work(ctx, `new ${item}`)
      }
      for (const item of ITEMS) if (!ctx.patched('early')) await work(ctx, `old ${item}`)
    },
  ],
  [
    'a pool',
    async (ctx) => {
      const queue = [...ITEMS]
      const worker = async (delays: number) => {
        for (let delay = 0; delay < delays; delay++) await work(ctx, 'delay')
        for (let item = queue.shift(); item !== undefined; item = queue.shift()) await billMonth(ctx, item)
      }
      await Promise.all([worker(1), worker(2)])
    },
  ],
  [
    'calls that are not awaited at once',
    async (ctx) => {
      const calls: Promise<void>[] = []
      for (const item of ITEMS) {
        await work(ctx, 'next')
        calls.push(billMonth(ctx, item))
      }
      await Promise.all(calls)
    },
  ],
]

describe('a step that has moved under a patch', () => {
  it.each([...LOOPS, ...OVERLAPPING])('runs once for each item of %s, whenever it is deployed', async (_, program) => {
    const { turnCount } = await deployAfter(0, program)
    for (let oldTurns = 0; oldTurns <= turnCount; oldTurns++) {
      const { steps, warnings } = await deployAfter(oldTurns, program)
      const items = steps.flatMap((step) => /^(?:new|old) (\d)/.exec(step)?.[1] ?? []).map(Number)
      expect({ oldTurns, items: items.sort(), warnings }).toEqual({ oldTurns, items: ITEMS, warnings: [] })
    }
  })

  it.each(LOOPS)('reaches the next iteration of %s', async (_, program) => {
    const { steps } = await deployAfter(1, program)
    expect(steps.filter((step) => /^(new|old)/.test(step))).toEqual(['old 1', 'new 2', 'new 3', 'new 4'])
  })

  it('gives the run a warning if a helper has hidden its second place until the patch was true', async () => {
    const finish = async (ctx: WorkflowContext) => ctx.patched('early') || work(ctx, 'old')
    const { warnings } = await deployAfter(1, async (ctx) => {
      for (const item of ITEMS) await work(ctx, ctx.patched('early') ? `new ${item}` : 'pick')
      await finish(ctx)
    })
    expect(warnings).toEqual([expect.stringMatching(/the patch early became true in a loop.*another place/)])
  })
})
