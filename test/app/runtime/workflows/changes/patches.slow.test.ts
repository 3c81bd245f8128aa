import { describe, expect, it } from 'vitest'
import type { WorkflowContext } from '../../../../../src/app/index.js'
import type { JournalTurn } from '../../../../../src/app/model/workflow/api/types.js'
import { journalTurnOf } from '../../../../../src/app/model/workflow/jobs/turns.js'
import { replay } from '../../../../../src/app/runtime/worker/functions/replay.js'
import { silentLogger } from '../../../../../src/common/base/ports.js'

type Program = (ctx: WorkflowContext) => Promise<unknown>

const ITEMS = [1, 2, 3, 4]
const work = (ctx: WorkflowContext, name: string) => ctx.step(name, () => {})

function callOf(program: Program) {
  const handler = program as (ctx: unknown) => unknown
  return { handler, workflow: 'w', runId: 'r', input: null, failsOnUncaught: false, logger: silentLogger }
}

/**
 * Runs a program with every patch false in some turns, as older code would, and with real patches in the others. Each
 * turn follows a replay, and the oldest open step ends first. Returns the steps that it has asked for.
 */
async function runWith(isOld: (turn: number) => boolean, program: Program) {
  const turns: JournalTurn[] = []
  const open: string[] = []
  const old: Program = (ctx) => program(Object.create(ctx, { patched: { value: () => false } }))
  while (turns.at(-1)?.ending === undefined) {
    const execution = await replay(callOf(isOld(turns.length) ? old : program), turns, async () => {})
    const outcome = turns.length === 0 ? undefined : { step: open.shift()!, bytes: 0 }
    const actions = await execution.takeTurn(0, outcome)
    if (execution.fault !== null) throw execution.fault.error
    turns.push({ ...journalTurnOf(0, actions), ...(outcome && { outcome }) })
    open.push(...actions.steps.filter(({ spec }) => spec.type !== 'signal').map(({ name }) => name))
  }
  return { steps: turns.flatMap(({ steps }) => steps.map(({ name }) => name)), turnCount: turns.length }
}

const deployAfter = (oldTurns: number, program: Program) => runWith((turn) => turn < oldTurns, program)

async function billMonth(ctx: WorkflowContext, month: number) {
  if (ctx.patched('early', month)) await work(ctx, `new ${month}`)
  await ctx.sleep('month', '30d')
  if (!ctx.patched('early', month)) await work(ctx, `old ${month}`)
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
        if (ctx.patched('early', month)) await work(ctx, `new ${month}`)
        await ctx.sleep('month', '30d')
        if (!ctx.patched('early', month)) await work(ctx, `old ${month}`)
      }
    },
  ],
  [
    'a loop whose last place shares a turn with its first',
    async (ctx) => {
      for (const month of ITEMS) {
        if (!ctx.patched('late', month)) await work(ctx, `old ${month}`)
        await ctx.sleep('month', '30d')
        if (ctx.patched('late', month)) await work(ctx, `new ${month}`)
      }
    },
  ],
  [
    'a loop that asks through a wrapper',
    async (ctx) => {
      const isEarly = (month: number) => ctx.patched('early', month)
      for (const month of ITEMS) {
        if (isEarly(month)) await work(ctx, `new ${month}`)
        await ctx.sleep('month', '30d')
        if (!isEarly(month)) await work(ctx, `old ${month}`)
      }
    },
  ],
  [
    'a helper that is called twice in each iteration',
    async (ctx) => {
      const mail = async (isEarly: boolean, month: number) => {
        await work(ctx, 'load')
        if (ctx.patched('early', month) === isEarly) await work(ctx, `${isEarly ? 'new' : 'old'} ${month}`)
      }
      for (const month of ITEMS) {
        await ctx.race(() => mail(true, month))
        await ctx.nonCancellable(() => mail(false, month))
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

/** Handles events, such as 1 for the order of item 1, and -1 for its shipment. The code for shipments comes last. */
function eventLoop(events: readonly number[]): Program {
  return async (ctx) => {
    for (const event of events) {
      await work(ctx, 'receive')
      if (event > 0 && ctx.patched('early', event)) await work(ctx, `new ${event}`)
      if (event < 0 && !ctx.patched('early', -event)) await work(ctx, `old ${-event}`)
    }
  }
}

/** In these, the work for one item overlaps with that for another. */
const OVERLAPPING: [string, Program][] = [
  [
    'a loop whose first iteration skips the first place',
    async (ctx) => {
      for (const month of [0, ...ITEMS]) {
        if (month > 0 && ctx.patched('early', month)) await work(ctx, `new ${month}`)
        if (month > 0) await ctx.sleep('month', '30d')
        if (!ctx.patched('early', month) && month > 0) await work(ctx, `old ${month}`)
      }
    },
  ],
  ['a loop of interleaved events', eventLoop([1, 2, -1, 3, -2, -3, 4, -4])],
  [
    'a loop in which it has moved to the next iteration',
    async (ctx) => {
      for (const month of [...ITEMS, 5]) {
        if (month > 1 && ctx.patched('late', month - 1)) await work(ctx, `new ${month - 1}`)
        await ctx.sleep('month', '30d')
        if (month < 5 && !ctx.patched('late', month)) await work(ctx, `old ${month}`)
      }
    },
  ],
  [
    'a producer with a slow consumer',
    async (ctx) => {
      let produced = 0
      const produce = async () => {
        for (const item of ITEMS) {
          await work(ctx, 'fetch')
          if (ctx.patched('early', item)) await work(ctx, `new ${item}`)
          produced = item
        }
      }
      const consume = async () => {
        for (const item of ITEMS) {
          do await work(ctx, 'poll')
          while (produced < item)
          await work(ctx, 'pack')
          if (!ctx.patched('early', item)) await work(ctx, `old ${item}`)
        }
      }
      await Promise.all([produce(), consume()])
    },
  ],
  [
    'an inner loop',
    async (ctx) => {
      for (const batch of [ITEMS.slice(0, 2), ITEMS.slice(2)]) {
        for (const item of batch) await work(ctx, ctx.patched('early', item) ? `new ${item}` : 'pick')
        for (const item of batch) await work(ctx, ctx.patched('early', item) ? 'pack' : `old ${item}`)
      }
    },
  ],
  [
    'two loops',
    async (ctx) => {
      for (const item of ITEMS) {
        await work(ctx, 'pick')
        if (ctx.patched('early', item)) await work(ctx, `new ${item}`)
      }
      for (const item of ITEMS) if (!ctx.patched('early', item)) await work(ctx, `old ${item}`)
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
      const { steps } = await deployAfter(oldTurns, program)
      const items = steps.flatMap((step) => /^(?:new|old) (\d)/.exec(step)?.[1] ?? []).map(Number)
      expect({ oldTurns, items: items.sort() }).toEqual({ oldTurns, items: ITEMS })
    }
  })

  it.each(LOOPS)('reaches the next iteration of %s', async (name, program) => {
    // The helper asks for the patch only after a step.
    const { steps } = await deployAfter(name.includes('twice') ? 2 : 1, program)
    expect(steps.filter((step) => /^(new|old)/.test(step))).toEqual(['old 1', 'new 2', 'new 3', 'new 4'])
  })
})

describe('a patch', () => {
  const pay = (ctx: WorkflowContext, phase: string) =>
    work(ctx, `${phase} at ${ctx.patched('provider', ctx.runId) ? 'new' : 'old'}`)

  it.each<[string, (ctx: WorkflowContext, phase: string) => Promise<unknown>]>([
    ['returns its step', (ctx, phase) => work(ctx, 'load').then(() => pay(ctx, phase))],
    ['awaits its step', async (ctx, phase) => await work(ctx, 'load').then(async () => await pay(ctx, phase))],
  ])('has one answer in both calls of a helper that %s', async (_, helper) => {
    const { steps } = await deployAfter(2, (ctx) => helper(ctx, 'authorize').then(() => helper(ctx, 'capture')))
    expect(steps).toEqual(['load', 'authorize at old', 'load#2', 'capture at old'])
  })

  it('stays false for a subject that older code has begun during a rollback', async () => {
    let answers: boolean[] = []
    await runWith(
      (turn) => turn === 1,
      async (ctx) => {
        answers = []
        for (const item of ITEMS) {
          answers.push(ctx.patched('provider', item))
          await work(ctx, 'pay')
        }
      },
    )
    expect(answers).toEqual([true, false, true, true])
  })

  it.each([undefined, null, Number.NaN, { id: 1 }])('refuses the subject %o', async (subject) => {
    const run = deployAfter(0, async (ctx) => ctx.patched('provider', subject as never))
    await expect(run).rejects.toThrow(/the subject.*ctx.runId/)
  })
})
