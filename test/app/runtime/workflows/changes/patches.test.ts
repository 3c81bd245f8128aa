import { describe, expect, it } from 'vitest'
import type { WorkflowContext } from '../../../../../src/app/index.js'
import type { JournalTurn } from '../../../../../src/app/model/workflow/api/types.js'
import { journalTurnOf } from '../../../../../src/app/model/workflow/jobs/turns.js'
import { replay } from '../../../../../src/app/runtime/worker/functions/replay.js'
import { silentLogger } from '../../../../../src/common/base/ports.js'

type Program = (ctx: WorkflowContext) => Promise<unknown>

const HELD_BACK = /^the patch \w+ is still false in a loop/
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
    if (execution.fault !== null) throw execution.fault.error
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
    'a helper that is called twice in each iteration',
    async (ctx) => {
      const mail = async (isEarly: boolean, month: number) => {
        await work(ctx, 'load')
        if (ctx.patched('early') === isEarly) await work(ctx, `${isEarly ? 'new' : 'old'} ${month}`)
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
      if (event > 0 && ctx.patched('early')) await work(ctx, `new ${event}`)
      if (event < 0 && !ctx.patched('early')) await work(ctx, `old ${-event}`)
    }
  }
}

/** In these, a run that has begun under the old code cannot always tell when the patch is safe. */
const OVERLAPPING: [string, Program][] = [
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
  ['a loop of interleaved events', eventLoop([1, 2, -1, 3, -2, -3, 4, -4])],
  [
    'a loop in which it has moved to the next iteration',
    async (ctx) => {
      for (const month of [...ITEMS, 5]) {
        if (month > 1 && ctx.patched('late')) await work(ctx, `new ${month - 1}`)
        await ctx.sleep('month', '30d')
        if (month < 5 && !ctx.patched('late')) await work(ctx, `old ${month}`)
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
          if (ctx.patched('early')) await work(ctx, `new ${item}`)
          produced = item
        }
      }
      const consume = async () => {
        for (const item of ITEMS) {
          do await work(ctx, 'poll')
          while (produced < item)
          await work(ctx, 'pack')
          if (!ctx.patched('early')) await work(ctx, `old ${item}`)
        }
      }
      await Promise.all([produce(), consume()])
    },
  ],
  [
    'an inner loop',
    async (ctx) => {
      for (const batch of [ITEMS.slice(0, 2), ITEMS.slice(2)]) {
        for (const item of batch) await work(ctx, ctx.patched('early') ? `new ${item}` : 'pick')
        for (const item of batch) await work(ctx, ctx.patched('early') ? 'pack' : `old ${item}`)
      }
    },
  ],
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
      const others = warnings.filter((warning) => !HELD_BACK.test(warning))
      expect({ oldTurns, items: items.sort(), others }).toEqual({ oldTurns, items: ITEMS, others: [] })
    }
  })

  it.each(LOOPS)('reaches the next iteration of %s', async (name, program) => {
    // The helper asks for the patch only after a step.
    const { steps, warnings } = await deployAfter(name.includes('twice') ? 2 : 1, program)
    expect(warnings).toEqual([])
    expect(steps.filter((step) => /^(new|old)/.test(step))).toEqual(['old 1', 'new 2', 'new 3', 'new 4'])
  })

  it.each<[string, Program]>([
    ['a branch that it never takes', eventLoop(ITEMS)],
    [
      'a place before the loop',
      async (ctx) => {
        await work(ctx, ctx.patched('early') ? 'prepare' : 'begin')
        for (const item of ITEMS) await work(ctx, ctx.patched('early') ? `new ${item}` : `old ${item}`)
      },
    ],
    [
      'a wait that stays open',
      async (ctx) => {
        for (const item of ITEMS) {
          const step = work(ctx, ctx.patched('early') ? `new ${item}` : `old ${item}`)
          await Promise.race([step, ctx.waitForSignal(`skip-${item}`)])
        }
      },
    ],
  ])('gives the run one warning if %s keeps it from a loop', async (_, program) => {
    const { warnings } = await deployAfter(2, program)
    expect(warnings).toEqual([expect.stringMatching(HELD_BACK)])
  })

  it('stops the run if a helper has hidden its second place until the patch was true', async () => {
    const finish = async (ctx: WorkflowContext) => ctx.patched('early') || work(ctx, 'old')
    const deploy = deployAfter(1, async (ctx) => {
      for (const item of ITEMS) await work(ctx, ctx.patched('early') ? `new ${item}` : 'pick')
      await finish(ctx)
    })
    await expect(deploy).rejects.toThrow(/the patch early became true in a loop.*another place/)
  })
})
